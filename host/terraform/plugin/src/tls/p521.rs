//! ECDSA on P-521 with SHA-512, which *ring* lacks and go-plugin's client uses.

use p521::ecdsa::signature::Verifier;
use p521::ecdsa::{DerSignature, VerifyingKey};
use rustls::SignatureScheme;
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm, alg_id,
};

/// The P-521 signature scheme, in the form that rustls needs to verify a handshake.
pub(super) const ALGORITHMS: WebPkiSupportedAlgorithms = WebPkiSupportedAlgorithms {
    all: &[&EcdsaP521],
    mapping: &[(SignatureScheme::ECDSA_NISTP521_SHA512, &[&EcdsaP521])],
};

#[derive(Debug)]
struct EcdsaP521;

impl SignatureVerificationAlgorithm for EcdsaP521 {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let key = VerifyingKey::from_sec1_bytes(public_key).map_err(|_| InvalidSignature)?;
        let signature = DerSignature::from_bytes(signature).map_err(|_| InvalidSignature)?;
        key.verify(message, &signature)
            .map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        alg_id::ECDSA_P521
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        alg_id::ECDSA_SHA512
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Generated with OpenSSL 3.0.19.
    const PUBLIC_KEY: &str = "\
        BAATvxdVRi8M6ZTZhLVMeYIgUG70Q1cGj+Vnx+XqXvDpdsOe4J4+mGvqtLF4AWc/C1IO28iU1An5 \
        bSkERTYW/XTDxAHT0wBgC0bShgmys0Y2tahtceBZOwszVKkkvgK6JevLHW/9GXV6uo37rqK7VEDY \
        d74gWO2pA+Ma+at7wzR5adPL6g==";
    const SIGNATURE: &str = "\
        MIGHAkEZ/S+AOugamxNJgYlYftDVQaNBplB3bag/VgMvssSFkWV+Lm+ze6NqL0fnVCvRIhJvv0oC \
        wvEWcmVKWFtF7Iwy4QJCALuWe0eTznm5K1I5PbcvYzN6gbgJxIdUFsvcGy+h4vWfP/j1WOaWWdbK \
        FrjiH64QIwDceexMRmXgXf2BRxgvD5D9";

    #[test]
    fn verifies_an_openssl_signature() {
        let (key, signature) = (decode(PUBLIC_KEY), decode(SIGNATURE));
        assert!(
            EcdsaP521
                .verify_signature(&key, b"keyhost", &signature)
                .is_ok()
        );
        assert!(
            EcdsaP521
                .verify_signature(&key, b"keyhosT", &signature)
                .is_err()
        );
        assert!(
            EcdsaP521
                .verify_signature(&key[1..], b"keyhost", &signature)
                .is_err()
        );
        assert!(
            EcdsaP521
                .verify_signature(&key, b"keyhost", &signature[1..])
                .is_err()
        );
    }

    fn decode(text: &str) -> Vec<u8> {
        use base64::Engine;
        let text: String = text.split_whitespace().collect();
        let engine = base64::engine::general_purpose::STANDARD;
        engine.decode(text).expect("base64")
    }
}
