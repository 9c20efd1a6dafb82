use serde_json::json;

use super::*;

fn parse(body: &[u8]) -> Value {
    serde_json::from_slice(body).expect("JSON")
}

#[test]
fn each_request_is_enclosed_in_its_own_object() {
    let mut service = Service::default();
    service.key_field = "payload".to_owned();
    service.unwrap_field_names = vec!["ciphertext".to_owned()];
    service.wrap_object = Some("encryptRequest".to_owned());
    service.unwrap_object = Some("decryptRequest".to_owned());
    assert_eq!(
        parse(wrap(&service, &"KEY".to_owned().into()).expose()),
        json!({ "encryptRequest": { "payload": "KEY" } })
    );
    let body = unwrap(&service, &[("ciphertext".to_owned(), "a".to_owned())]).expect("declared");
    assert_eq!(
        parse(body.as_bytes()),
        json!({ "decryptRequest": { "ciphertext": "a" } })
    );
}

#[test]
fn a_token_that_needs_json_escapes_is_refused() {
    let add = |token: &str| with_token(&"{}".to_owned().into(), &token.to_owned().into());
    let body = add("t-1\n").expect("plain token");
    assert_eq!(parse(body.expose()), json!({ "token": "t-1" }));
    for token in [r#"t","id":"other"#, r"t\", "t\n1", "t 1", "t\u{e9}"] {
        assert!(add(token).is_err(), "{token}");
    }
}
