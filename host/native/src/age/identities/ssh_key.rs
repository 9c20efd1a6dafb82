//! SSH private keys in OpenSSH, PKCS#1 and PKCS#8 format.

use std::io;
use std::sync::Arc;

use age::DecryptError;
use age::ssh::{EncryptedKey, Identity, ParseRecipientKeyError, Recipient, UnsupportedKey};
use age_core::format::{FileKey, Stanza};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keyhost_secrets::sha256::Digest;
use pkcs8::{ObjectIdentifier, PrivateKeyInfo};
use zeroize::Zeroizing;

use super::key_file::{PrivateKey, Prompt};
use super::prompt::Decrypted;
use super::ssh_directory;
use super::unusable::Unusable;
use crate::age::public_key::unsupported_type;
use crate::prompter::Prompter;

/// `rsaEncryption`, from RFC 8017, appendix A.1.
const RSA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.1.1");

const DAMAGED: &str = "the SSH private key is truncated or damaged";

/// Parses one PEM block.
pub(super) fn parse(
    block: &str,
    name: &str,
    prompter: &Arc<dyn Prompter>,
) -> Result<PrivateKey, String> {
    let convert =
        |what| format!("{what} are not supported; convert the key with `ssh-keygen -p -f FILE`");
    let block = block.trim_start_matches("-----BEGIN ");
    let (label, rest) = block.split_once("-----").ok_or(DAMAGED)?;
    let (body, _) = rest.split_once("-----END ").ok_or(DAMAGED)?;
    if label == "ENCRYPTED PRIVATE KEY" || body.contains("Proc-Type:") {
        return Err(convert("passphrase-protected PEM and PKCS#8 keys"));
    }
    // Accept spaces and a literal `\n` as line breaks, because CI systems convert line breaks to
    // those.
    let parts: Vec<_> = body.split("\\n").flat_map(str::split_whitespace).collect();
    let der = STANDARD.decode(Zeroizing::new(parts.concat()).as_bytes());
    let der = Zeroizing::new(der.map_err(|_| DAMAGED)?);
    let key = match label {
        "OPENSSH PRIVATE KEY" | "RSA PRIVATE KEY" => decode(label, &der)?,
        "PRIVATE KEY" => match PrivateKeyInfo::try_from(&der[..]).map_err(|_| DAMAGED)? {
            info if info.algorithm.oid == RSA => decode("RSA PRIVATE KEY", info.private_key)?,
            _ => return Err(convert("PKCS#8 keys other than RSA")),
        },
        _ if label.ends_with("PUBLIC KEY") => {
            return Err("it is a public key, not a private key".to_owned());
        }
        _ => return Err(unsupported_type(label).to_owned()),
    };
    match key {
        Identity::Unencrypted(_) => Ok(PrivateKey {
            identity: Box::new(key),
            prompt: Prompt::Never,
        }),
        Identity::Encrypted(ref encrypted) => {
            let key = LockedKey {
                encrypted: encrypted.clone(),
                tag: stanza_tag(key)?,
                name: name.to_owned(),
                digest: Digest::of(&der),
                prompter: Arc::clone(prompter),
            };
            Ok(PrivateKey {
                prompt: Prompt::ForTag(key.tag.clone()),
                identity: Box::new(key),
            })
        }
        Identity::Unsupported(UnsupportedKey::Hardware(kind) | UnsupportedKey::Type(kind)) => {
            Err(unsupported_type(&kind).to_owned())
        }
        Identity::Unsupported(_) => Err(convert("keys protected with this cipher")),
    }
}

/// Encodes the key as PEM again and parses that, because the `age` crate accepts only cleanly
/// formatted PEM.
fn decode(label: &str, der: &[u8]) -> Result<Identity, &'static str> {
    let body = Zeroizing::new(STANDARD.encode(der));
    let pem = Zeroizing::new(
        [
            "-----BEGIN ",
            label,
            "-----\n",
            &body,
            "\n-----END ",
            label,
            "-----\n",
        ]
        .concat(),
    );
    Identity::from_buffer(pem.as_bytes(), None).map_err(|_| DAMAGED)
}

/// A passphrase-protected key. It prompts once, and only for a stanza addressed to it.
struct LockedKey {
    encrypted: EncryptedKey,
    tag: String,
    name: String,
    digest: Digest,
    prompter: Arc<dyn Prompter>,
}

impl LockedKey {
    fn unlock(&self) -> Result<Identity, Unusable> {
        static DECRYPTED: Decrypted<Identity> = Decrypted::new();

        DECRYPTED.get(self.digest, &self.name, &*self.prompter, |passphrase| {
            Ok(self.encrypted.decrypt(passphrase).ok().map(Into::into))
        })
    }
}

impl age::Identity for LockedKey {
    fn unwrap_stanza(&self, stanza: &Stanza) -> Option<Result<FileKey, DecryptError>> {
        if !stanza.tag.starts_with("ssh-") || stanza.args.first() != Some(&self.tag) {
            return None;
        }
        match self.unlock() {
            Ok(key) => key.unwrap_stanza(stanza),
            Err(reason) => Some(Err(DecryptError::Io(io::Error::other(reason)))),
        }
    }
}

fn stanza_tag(key: Identity) -> Result<String, &'static str> {
    let public = Recipient::try_from(key).map_err(|error| match error {
        ParseRecipientKeyError::Unsupported(kind) => unsupported_type(&kind),
        ParseRecipientKeyError::RsaModulusTooLarge => "RSA keys must have 2048 to 4096 bits",
        _ => DAMAGED,
    })?;
    Ok(ssh_directory::tag(&public))
}
