//! Keys wrapped by AWS KMS. Blocks and metadata are compatible with OpenTofu's `aws_kms`.

mod account;
mod attributes;
mod cache;
mod login;
mod role;
mod service;
mod shared_files;
mod transport;

use std::collections::BTreeMap;
use std::sync::OnceLock;

use aws_credential_types::Credentials;
use keyhost_http::Response;
use keyhost_providers::native::{
    self, Error, KeyProvider, NewKey, Result, Settings, if_unavailable,
};
use keyhost_secrets::message::{Message, Need, message};
use keyhost_secrets::secret::Secret;
use keyhost_secrets::shown_text::sanitize;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use zeroize::Zeroizing;

use crate::Native;
use crate::remote::{self, data_key};
use account::Account;
use attributes::Attributes;
use service::{ErrorResponse, Service};

pub(crate) const NATIVE: Native = Native {
    name: "aws_kms",
    has_public_keys: false,
    attributes: attributes::all,
    configure: |settings, _| Ok(Box::new(AwsKms::new(&settings)?)),
};

/// The stored metadata, in OpenTofu's format.
#[derive(Deserialize, Serialize)]
struct Metadata {
    /// The wrapped data key, in base64.
    ciphertext_blob: String,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    encryption_context: BTreeMap<String, String>,
}

/// The response to `GenerateDataKey`:
/// <https://docs.aws.amazon.com/kms/latest/APIReference/API_GenerateDataKey.html>
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct DataKey {
    ciphertext_blob: String,
    /// The ARN.
    key_id: Option<String>,
    plaintext: Zeroizing<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Decrypted {
    plaintext: Zeroizing<String>,
}

struct AwsKms {
    key_id: String,
    /// The ARN that `key_id` has resolved to.
    arn: OnceLock<String>,
    key_spec: String,
    encryption_context: BTreeMap<String, String>,
    allowed_accounts: Vec<String>,
    forbidden_accounts: Vec<String>,
    service: Service,
    account: Account,
    warnings: Vec<String>,
}

impl AwsKms {
    fn new(settings: &Settings) -> Result<Self> {
        let attributes: Attributes = remote::attributes(settings)?;
        attributes.check()?;

        let mut warnings = attributes.warnings();
        let files = shared_files::select(settings, &attributes, &mut warnings);
        let account = Account::new(settings, &attributes, files, &mut warnings)?;

        Ok(Self {
            service: Service::new(&account.config, &account.region, &account.client)?,
            account,
            key_id: attributes.kms_key_id,
            arn: OnceLock::new(),
            key_spec: attributes.key_spec,
            encryption_context: attributes.encryption_context,
            allowed_accounts: attributes.allowed_account_ids,
            forbidden_accounts: attributes.forbidden_account_ids,
            warnings,
        })
    }

    fn call<T: DeserializeOwned>(&self, action: &str, mut request: Value) -> Result<T> {
        request["KeyId"] = self.key_id.as_str().into();
        let credentials = self.account.credentials()?;

        let body = request.to_string();
        let response = self
            .service
            .send(action, body.as_bytes(), credentials.clone())?;
        if !response.status.is_success() {
            return Err(self.explain_refusal(action, &response, &credentials));
        }

        response
            .json()
            .ok_or_else(|| Error::Failed(message!("{} sent an unexpected response", self.service)))
    }

    /// An alias names another key in each account, so a wrong login would select a wrong key. An ARN
    /// has its own account, which may differ from that of the login.
    fn check_account(&self, arn: &str) -> Result<()> {
        let account = arn.split(':').nth(4).unwrap_or_default().to_owned();
        let is_allowed =
            self.allowed_accounts.is_empty() || self.allowed_accounts.contains(&account);
        if self.key_id.starts_with("arn:")
            || (is_allowed && !self.forbidden_accounts.contains(&account))
        {
            return Ok(());
        }

        let message = message!(
            "{} is in the AWS account {account}, which `allowed_account_ids` or `forbidden_account_ids` rules out",
            self.key_id,
            help = "log in to an account that the block allows"
        );
        Err(Error::Failed(message))
    }

    fn explain_refusal(
        &self,
        action: &str,
        response: &Response,
        credentials: &Credentials,
    ) -> Error {
        let refusal = ErrorResponse::of(response);
        let key = &self.key_id;
        let service = &self.service;
        let who = self.account.describe_caller(credentials);

        if refusal.is_denied() {
            let message = message!(
                "{who} may not call kms:{action} for {key}",
                cause = refusal.to_string(),
                help = "allow that action in the IAM policy and the key policy"
            );
            Error::AccessDenied(message.needing(Need::Permission))
        } else {
            let message = message!(
                "{service} refused kms:{action} for {key}",
                cause = refusal.to_string(),
                cause = format!("identity: {who}")
            );
            let message = login::if_rejected(message, &refusal.kind);
            Error::Failed(if_unavailable(message, response.status.as_u16()))
        }
    }
}

impl KeyProvider for AwsKms {
    fn new_key(&self) -> Result<NewKey> {
        let mut request = json!({ "KeySpec": self.key_spec });
        if !self.encryption_context.is_empty() {
            request["EncryptionContext"] = json!(self.encryption_context);
        }

        let generated: DataKey = self.call("GenerateDataKey", request)?;
        native::check_ciphertext(&generated.ciphertext_blob)?;
        if let Some(arn) = generated.key_id {
            self.check_account(self.arn.get_or_init(|| sanitize(&arn)))?;
        }

        let metadata = Metadata {
            ciphertext_blob: generated.ciphertext_blob,
            encryption_context: self.encryption_context.clone(),
        };
        let length = if self.key_spec == "AES_128" { 16 } else { 32 };
        Ok(NewKey {
            key: data_key(&generated.plaintext, Some(length))?,
            metadata: serde_json::to_string(&metadata)
                .map_err(|error| Error::Failed(Message::new(error)))?,
        })
    }

    fn stored_key(&self, metadata: &str) -> Result<Secret> {
        let metadata: Metadata =
            serde_json::from_str(metadata).map_err(|error| Error::Metadata(Message::new(error)))?;
        let mut request = json!({ "CiphertextBlob": metadata.ciphertext_blob });
        if !metadata.encryption_context.is_empty() {
            request["EncryptionContext"] = json!(metadata.encryption_context);
        }

        let decrypted: Decrypted = self.call("Decrypt", request)?;
        data_key(&decrypted.plaintext, None)
    }

    fn warnings(&self) -> Vec<String> {
        self.warnings.clone()
    }

    fn has_credentials(&self) -> bool {
        self.account.has_credentials()
    }

    fn service(&self) -> String {
        format!("{} {}", self.service.endpoint(), self.key_id)
    }

    fn explain(&self) -> String {
        let key = match self.arn.get() {
            Some(arn) if self.key_id.starts_with("alias/") => arn,
            _ => &self.key_id,
        };
        format!("a data key from AWS KMS, wrapped by {key}")
    }

    fn resolved_key(&self) -> Option<String> {
        self.arn.get().cloned()
    }
}
