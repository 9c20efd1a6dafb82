//! Assumes a block's roles through the AWS Security Token Service.
//! <https://docs.aws.amazon.com/STS/latest/APIReference/API_AssumeRole.html>

use aws_config::{Region, SdkConfig};
use aws_credential_types::Credentials;
use aws_credential_types::provider::error::CredentialsError;
use aws_credential_types::provider::{ProvideCredentials, SharedCredentialsProvider};
use aws_sdk_sts::Client;
use aws_sdk_sts::config::Builder;
use aws_sdk_sts::error::{ProvideErrorMetadata, SdkError};
use aws_sdk_sts::types::{self, PolicyDescriptorType, Tag};
use keyhost_secrets::message::message;
use keyhost_secrets::shown_text;

use super::role::{Role, WebToken};
use crate::files::read_credential;
use crate::provider::{Error, Result};
use crate::remote::{causes, exposed, variable};

const DEFAULT_SESSION_NAME: &str = "keyhost";

pub(super) struct Roles {
    /// The value of `sts_region`. Without it, STS is called in the same region as KMS.
    pub(super) region: Option<String>,
    pub(super) web_identity: Option<(Role, WebToken)>,
    pub(super) role: Option<Role>,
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
    /// `assume_role`.
    pub(super) async fn assume(&self, config: &SdkConfig) -> Result<Credentials> {
        let credentials = match &self.web_identity {
            Some((role, token)) => self.assume_with_web_identity(config, role, token).await?,
            None => base_credentials(config).await?,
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
        let tags = role.tags.iter().map(|(key, value)| {
            let tag = Tag::builder().key(key).value(value).build();
            tag.map_err(|error| Error::Configuration(error.to_string()))
        });
        let tags = tags.collect::<Result<Vec<_>>>()?;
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
}

/// Resolves credentials through the SDK configuration's provider.
async fn base_credentials(config: &SdkConfig) -> Result<Credentials> {
    let provider = config.credentials_provider();
    let provider = provider.ok_or_else(|| Error::Failed("found no AWS credentials".to_owned()))?;
    provider.provide_credentials().await.map_err(|error| {
        if matches!(error, CredentialsError::CredentialsNotLoaded(_)) {
            let help = "run `aws login`, `aws configure` or `aws sso login`, or set AWS_PROFILE";
            return Error::Failed(
                message!("found no AWS credentials", help = "{help}").to_string(),
            );
        }
        let causes = shown_text::sanitize(&causes(&error)[1..].join(": "));
        Error::Failed(format!("cannot load AWS credentials\n  {causes}"))
    })
}

fn session_name(role: &Role) -> String {
    role.session_name
        .clone()
        .or_else(|| variable("AWS_ROLE_SESSION_NAME"))
        .unwrap_or_else(|| DEFAULT_SESSION_NAME.to_owned())
}

fn policies(role: &Role) -> Option<Vec<PolicyDescriptorType>> {
    let policy = |arn: &String| PolicyDescriptorType::builder().arn(arn).build();
    let policies = role.policy_arns.as_ref()?;
    Some(policies.iter().map(policy).collect())
}

fn credentials(issued: Option<types::Credentials>) -> Result<Credentials> {
    let missing = || Error::Failed("AWS STS returned no credentials".to_owned());
    let issued = issued.ok_or_else(missing)?;
    let expiry = issued.expiration.try_into().ok();
    let token = Some(issued.session_token);
    let (id, secret) = (issued.access_key_id, issued.secret_access_key);
    Ok(Credentials::new(id, secret, token, expiry, "role"))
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
    Error::Failed(format!("{who} cannot assume {arn}\n  {reason}"))
}
