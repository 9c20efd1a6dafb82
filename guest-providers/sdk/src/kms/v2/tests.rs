use super::exported::Guest;
use super::*;
use crate::{Descriptor, NoAttributes};

struct Versioned;

impl Plugin for Versioned {
    type Attributes = NoAttributes;

    fn describe() -> Descriptor {
        Descriptor {
            id: "versioned".to_owned(),
            version: "1.0.0".to_owned(),
            attributes: Vec::new(),
        }
    }
}

impl KmsProvider for Versioned {
    const AUTHENTICATION: &[Authentication] = &[Authentication::Bearer];
    const INTEGER_FIELDS: &[&str] = &["version", "absent"];
    type Response = String;
    type Metadata = String;

    fn service(_: NoAttributes) -> Result<Service, String> {
        Ok(Service::new("/encrypt", "/decrypt"))
    }

    fn metadata(_: NoAttributes, version: String) -> Result<String, String> {
        Ok(version)
    }

    fn unwrap(_: NoAttributes, version: String) -> Result<UnwrapRequest, String> {
        Ok(UnwrapRequest::new("cipher", "12")?.with_field("version", version))
    }
}

#[test]
fn only_the_integer_fields_are_sent_as_integers() {
    let unwrap = |version| Adapter::<Versioned>::unwrap("{}".to_owned(), format!("\"{version}\""));
    let expected = r#"{"fields":{"cipher":"12","version":7}}"#;
    assert_eq!(unwrap("7").as_deref(), Ok(expected));
    for invalid in ["", "-1", "1.5", "4294967296"] {
        assert!(unwrap(invalid).is_err(), "{invalid}");
    }
}
