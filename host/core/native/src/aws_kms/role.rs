//! The roles of `assume_role` and `assume_role_with_web_identity`, which are assumed through the
//! AWS Security Token Service.
//!
//! <https://docs.aws.amazon.com/STS/latest/APIReference/API_AssumeRole.html>

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};

use aws_config::{Region, SdkConfig};
use aws_credential_types::Credentials;
use aws_credential_types::provider::error::CredentialsError;
use aws_credential_types::provider::{ProvideCredentials, SharedCredentialsProvider};
use aws_sdk_sts::Client;
use aws_sdk_sts::config::Builder;
use aws_sdk_sts::error::{ProvideErrorMetadata, SdkError};
use aws_sdk_sts::types::{self, PolicyDescriptorType, Tag};
use keyhost_policy::duration;
use keyhost_providers::native::files::read_credential;
use keyhost_providers::native::{Error, Result, Settings};
use keyhost_secrets::message::{Message, Need, message};
use keyhost_secrets::secret::Secret;
use keyhost_secrets::shown_text;
use serde::Deserialize;
use serde_json::Value;

use super::login;
use super::shared_files::expand;
use crate::remote::{causes, exposed, variable, without_unset};

/// The session lengths that STS accepts, in seconds.
const DURATIONS: RangeInclusive<i32> = 15 * 60..=12 * 60 * 60;

const DEFAULT_SESSION_NAME: &str = "keyhost";

/// A role to assume.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Role {
    pub(super) role_arn: String,
    duration: Option<String>,
    #[serde(skip)]
    seconds: Option<i32>,
    external_id: Option<String>,
    policy: Option<String>,
    policy_arns: Option<Vec<String>>,
    session_name: Option<String>,
    tags: BTreeMap<String, String>,
    transitive_tag_keys: Option<Vec<String>>,
    web_identity_token: Option<String>,
    web_identity_token_file: Option<String>,
}

pub(super) enum WebToken {
    Inline(Secret),
    File(PathBuf),
}

impl Role {
    pub(super) fn assumed(settings: &Settings) -> Result<Option<Self>> {
        Self::read(settings, "assume_role", None)
    }

    pub(super) fn web_identity(settings: &Settings) -> Result<Option<(Self, WebToken)>> {
        let name = "assume_role_with_web_identity";
        let Some(mut role) = Self::read(settings, name, variable("AWS_ROLE_ARN"))? else {
            return Ok(None);
        };

        let token = match (
            role.web_identity_token.take(),
            &role.web_identity_token_file,
        ) {
            (Some(_), Some(_)) => None,
            (Some(token), None) => Some(WebToken::Inline(token.into())),
            (None, Some(path)) => Some(WebToken::File(expand(&Settings::default(), path))),
            (None, None) => variable("AWS_WEB_IDENTITY_TOKEN_FILE")
                .map(|path| WebToken::File(path.into()))
                .or_else(|| Some(WebToken::Inline(variable("AWS_WEB_IDENTITY_TOKEN")?.into()))),
        };
        let token = token.ok_or_else(|| {
            invalid(
                name,
                "set exactly one of web_identity_token and web_identity_token_file",
            )
        })?;
        Ok(Some((role, token)))
    }

    fn read(settings: &Settings, name: &str, default_arn: Option<String>) -> Result<Option<Self>> {
        let Some(Value::Object(fields)) = settings.attributes.get(name) else {
            return Ok(None);
        };

        let mut role: Self = serde_json::from_value(without_unset(fields.clone()))
            .map_err(|error| invalid(name, &error.to_string()))?;
        if role.role_arn.is_empty() {
            role.role_arn = default_arn.ok_or_else(|| invalid(name, "role_arn is required"))?;
        }

        if let Some(text) = &role.duration {
            role.seconds = duration::parse(text)
                .and_then(|duration| duration.as_secs().try_into().ok())
                .filter(|seconds| DURATIONS.contains(seconds));
            if role.seconds.is_none() {
                return Err(invalid(name, "duration must be between 15m and 12h"));
            }
        }
        Ok(Some(role))
    }
}

fn invalid(name: &str, reason: &str) -> Error {
    Error::Configuration(message!("invalid {name}: {reason}"))
}

pub(super) struct Roles {
    /// The value of `sts_region`. Without it, STS is called in the same region as KMS.
    pub(super) region: Option<String>,
    pub(super) web_identity: Option<(Role, WebToken)>,
    pub(super) role: Option<Role>,
    /// Whether a setting names the instance metadata service. The SDK takes one that it cannot reach
    /// for a machine outside AWS.
    pub(super) expects_metadata: bool,
    /// Whether a source of credentials has been found, even if it or STS then failed.
    pub(super) has_source: AtomicBool,
}

impl Roles {
    pub(super) fn client(&self, config: &SdkConfig, credentials: Option<Credentials>) -> Client {
        let mut config = Builder::from(config);
        if let Some(region) = &self.region {
            config = config.region(Region::new(region.clone()));
        }
        if let Some(credentials) = credentials {
            config = config.credentials_provider(SharedCredentialsProvider::new(credentials));
        }
        Client::from_conf(config.build())
    }

    /// Gets credentials from the web identity or else from `config`, and then applies
    /// `assume_role`. `profile` is the block's attribute.
    pub(super) async fn assume(
        &self,
        config: &SdkConfig,
        profile: Option<&str>,
    ) -> Result<Credentials> {
        let credentials = match &self.web_identity {
            Some((role, token)) => self.assume_with_web_identity(config, role, token).await?,
            None => self.base_credentials(config, profile).await?,
        };
        match &self.role {
            Some(role) => {
                self.assume_with_credentials(config, role, credentials)
                    .await
            }
            None => Ok(credentials),
        }
    }

    /// Assumes a role with the OIDC token of a CI job or pod.
    async fn assume_with_web_identity(
        &self,
        config: &SdkConfig,
        role: &Role,
        token: &WebToken,
    ) -> Result<Credentials> {
        let token = match token {
            WebToken::Inline(token) => exposed(token),
            WebToken::File(path) => exposed(&read_credential(path)?),
        };
        self.has_source.store(true, Ordering::Relaxed);

        let arn = &role.role_arn;
        let request = self
            .client(config, None)
            .assume_role_with_web_identity()
            .web_identity_token(token)
            .role_arn(arn)
            .role_session_name(session_name(role))
            .set_duration_seconds(role.seconds)
            .set_policy(role.policy.clone())
            .set_policy_arns(policies(role));

        match request.send().await {
            Ok(response) => credentials(response.credentials),
            Err(error) => Err(assume_role_error("the web identity", arn, &error)),
        }
    }

    async fn assume_with_credentials(
        &self,
        config: &SdkConfig,
        role: &Role,
        source: Credentials,
    ) -> Result<Credentials> {
        let arn = &role.role_arn;
        let name = format!("the access key {}", source.access_key_id());
        let tags = role
            .tags
            .iter()
            .map(|(key, value)| Tag::builder().key(key).value(value).build())
            .collect::<std::result::Result<Vec<_>, _>>()
            .map_err(|error| Error::Configuration(Message::new(error)))?;

        let request = self
            .client(config, Some(source))
            .assume_role()
            .role_arn(arn)
            .role_session_name(session_name(role))
            .set_duration_seconds(role.seconds)
            .set_external_id(role.external_id.clone())
            .set_policy(role.policy.clone())
            .set_policy_arns(policies(role))
            .set_tags((!tags.is_empty()).then_some(tags))
            .set_transitive_tag_keys(role.transitive_tag_keys.clone());

        match request.send().await {
            Ok(response) => credentials(response.credentials),
            Err(error) => Err(assume_role_error(&name, arn, &error)),
        }
    }

    /// Resolves credentials through the SDK configuration's provider.
    async fn base_credentials(
        &self,
        config: &SdkConfig,
        profile: Option<&str>,
    ) -> Result<Credentials> {
        let provider = config
            .credentials_provider()
            .ok_or_else(|| Error::Failed("found no AWS credentials".into()))?;

        let loaded = provider.provide_credentials().await;
        let found_none = matches!(loaded, Err(CredentialsError::CredentialsNotLoaded(_)));
        if found_none && !self.expects_metadata {
            let help = "run `aws login`, `aws configure` or `aws sso login`, or set AWS_PROFILE";
            return Err(Error::Failed(message!(
                "found no AWS credentials",
                help = "{help}"
            )));
        }
        self.has_source.store(true, Ordering::Relaxed);

        loaded.map_err(|error| {
            if found_none {
                return Error::Failed(login::without_metadata("credentials"));
            }
            let causes = shown_text::sanitize(&causes(&error)[1..].join(": "));
            let message = message!("cannot load AWS credentials", cause = causes);
            Error::Failed(login::unusable(message, profile))
        })
    }
}

fn session_name(role: &Role) -> String {
    role.session_name
        .clone()
        .or_else(|| variable("AWS_ROLE_SESSION_NAME"))
        .unwrap_or_else(|| DEFAULT_SESSION_NAME.to_owned())
}

fn policies(role: &Role) -> Option<Vec<PolicyDescriptorType>> {
    let policies = role
        .policy_arns
        .as_ref()?
        .iter()
        .map(|arn| PolicyDescriptorType::builder().arn(arn).build())
        .collect();
    Some(policies)
}

fn credentials(issued: Option<types::Credentials>) -> Result<Credentials> {
    let issued = issued.ok_or_else(|| Error::Failed("AWS STS returned no credentials".into()))?;
    Ok(Credentials::new(
        issued.access_key_id,
        issued.secret_access_key,
        Some(issued.session_token),
        issued.expiration.try_into().ok(),
        "role",
    ))
}

fn assume_role_error<E>(who: &str, arn: &str, error: &SdkError<E>) -> Error
where
    E: ProvideErrorMetadata + std::error::Error + 'static,
{
    let reason = match (error.message(), error.code(), error.raw_response()) {
        (Some(message), Some(code), _) => format!("{message} ({code})"),
        (_, Some(code), _) => code.to_owned(),
        (_, _, Some(response)) => format!("status {}", response.status().as_u16()),
        _ => causes(error).pop().unwrap_or_default(),
    };
    let reason = shown_text::sanitize(&reason);
    let message = message!("{who} cannot assume {arn}", cause = reason);
    Error::Failed(match error.code().unwrap_or_default() {
        "AccessDenied" => message.needing(Need::Permission),
        code => login::if_rejected(message, code),
    })
}
