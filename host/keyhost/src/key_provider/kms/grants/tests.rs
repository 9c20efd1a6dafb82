use serde_json::Map;

use super::*;

/// A grant that names no block.
fn unbound(key: &str) -> Service {
    let mut grant = Service::default();
    grant.wrap_fields = vec![("id".to_owned(), key.to_owned())];
    grant
}

fn bound(key: &str) -> Service {
    let mut grant = unbound(key);
    grant.block = Some("main".to_owned());
    grant.block_attributes = Some(Map::from_iter([("key_name".to_owned(), key.into())]));
    grant
}

fn unwrap_only(key: &str) -> Service {
    let mut grant = unbound(key);
    grant.unwrap_only = true;
    grant
}

#[test]
fn binding_keeps_the_grants_of_other_workspaces_and_of_earlier_data() {
    let grants = [bound("prod"), bound("dev"), unwrap_only("earlier")];
    assert_eq!(bind(&grants, &[bound("prod")]), (grants.to_vec(), vec![]));
}

#[test]
fn a_withdrawn_grant_stays_for_unwrap_only_if_it_has_wrap_fields() {
    let grants = [unbound("prod"), unbound("earlier"), Service::default()];
    let (kept, withdrawn) = bind(&grants, &[bound("prod")]);
    assert_eq!(kept, [bound("prod"), unwrap_only("earlier")]);
    assert_eq!(withdrawn, grants[1..]);
}
