use serde_json::json;

use super::{Authentication, Encoding, Service};

fn service() -> Service {
    Service::new("https://kms.example/encrypt", "https://kms.example/decrypt")
}

#[test]
fn with_field_and_its_variants_add_a_fixed_field_to_both_requests() {
    let service = service()
        .with_field("tag_len", 128)
        .with_optional_field("aad", Some("YQ=="))
        .with_optional_field("context", None::<String>)
        .with_field_pair("encryptKeyName", "decryptKeyName", "state");
    let description = json!(service);
    assert_eq!(
        description["wrap_fields"],
        json!({ "tag_len": 128, "aad": "YQ==", "encryptKeyName": "state" })
    );
    assert_eq!(
        description["fixed_unwrap_fields"],
        json!({ "tag_len": 128, "aad": "YQ==", "decryptKeyName": "state" })
    );
    assert_eq!(description["unwrap_fields"], json!(["ciphertext"]));
}

#[test]
fn the_default_scheme_does_not_replace_a_selected_one() {
    let scheme = |service: Service| {
        json!(service.or_authentication(Authentication::Bearer))["authentication"].take()
    };
    assert_eq!(scheme(service()), "bearer");
    assert_eq!(
        scheme(service().with_authentication(Authentication::Basic)),
        "basic"
    );
}

#[test]
fn properties_serialize_with_their_plugin_api_names() {
    let service = service()
        .with_authentication(Authentication::XApiKey)
        .with_wrap_only_field("a", "1")
        .with_unwrap_only_field("b", 2)
        .with_unwrap_fields(["encrypted", "iv"])
        .with_key_field("message")
        .with_response_key_field("decrypted")
        .with_encoding(Encoding::Base64Url)
        .with_request_objects("encryptRequest", "decryptRequest")
        .with_response_object("data")
        .with_key_id_check("kid", "state")
        .with_header("X-Vault-Namespace", "team")
        .with_media_types("application/wrap", "application/unwrap")
        .symmetric();
    let expected = json!({
        "wrap_url": "https://kms.example/encrypt",
        "unwrap_url": "https://kms.example/decrypt",
        "authentication": "x-api-key",
        "wrap_fields": { "a": "1" },
        "fixed_unwrap_fields": { "b": 2 },
        "unwrap_fields": ["encrypted", "iv"],
        "key_field": "message",
        "response_key_field": "decrypted",
        "encoding": "base64url",
        "wrap_object": "encryptRequest",
        "unwrap_object": "decryptRequest",
        "response_object": "data",
        "key_id_field": "kid",
        "key_id": "state",
        "headers": { "X-Vault-Namespace": "team" },
        "wrap_media_type": "application/wrap",
        "unwrap_media_type": "application/unwrap",
        "symmetric": true,
    });
    assert_eq!(json!(service), expected);
}
