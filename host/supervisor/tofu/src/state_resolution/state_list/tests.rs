use std::path::Path;
use std::{fs, thread};

use serde_json::{Value, json};

use super::{Conflicts, Destination, MAXIMUM_SIZE, Record, StateList, Text};
use crate::state_resolution::backend::Backend;

const DIGEST: &str = "0123456789abcdef0123456789abcdef";

fn destination(
    module: &Path,
    kind: &str,
    settings: &Value,
    variables: &[(&str, &str)],
) -> Destination {
    let settings = settings.as_object().expect("object").clone();
    Destination {
        source: module.to_owned(),
        working: module.to_owned(),
        backend: Backend::new(kind, settings, module),
        environment: variables
            .iter()
            .map(|(name, value)| (name.into(), value.into()))
            .collect(),
    }
}

fn digest(kind: &str, settings: &Value, variables: &[(&str, &str)]) -> String {
    destination("/absent/app".as_ref(), kind, settings, variables).digest("/absent".as_ref(), "app")
}

/// The expected values are from `sha256sum`, for the JSON that docs/reference/formats.md specifies.
#[test]
fn digests_are_those_of_the_format() {
    let s3 = json!({ "key": "app", "bucket": "states", "region": "eu-west-1", "secret_key": "s" });
    assert_eq!(digest("s3", &s3, &[]), "239555842be37f0b42972751989de9fd");
    assert_eq!(
        digest("local", &json!({}), &[]),
        "55a00e717d74ade206df175283c604d6"
    );
}

#[test]
fn spellings_of_one_location_have_one_digest() {
    assert_eq!(
        digest(
            "http",
            &json!({ "address": "https://ci:secret@example.com/a" }),
            &[]
        ),
        digest(
            "http",
            &json!({}),
            &[("TF_HTTP_ADDRESS", "https://example.com/a")]
        )
    );
    assert_eq!(
        digest(
            "pg",
            &json!({ "conn_str": "postgres://alice:secret@db:5432/states" }),
            &[]
        ),
        digest(
            "pg",
            &json!({}),
            &[("PG_CONN_STR", "user=ci dbname = states"), ("PGHOST", "db")]
        )
    );
    assert_eq!(
        digest(
            "s3",
            &json!({ "endpoints": { "s3": "https://a", "sts": "https://b" } }),
            &[]
        ),
        digest("s3", &json!({}), &[("AWS_ENDPOINT_URL_S3", "https://a")])
    );
}

#[test]
fn other_locations_have_other_digests() {
    for (kind, name, first, second) in [
        (
            "http",
            "address",
            "https://example.com/?name=a",
            "https://example.com/?name=b",
        ),
        ("pg", "conn_str", "host=db user=dev", "host=db user=prod"),
        ("pg", "conn_str", "postgres://dev@db", "postgres://prod@db"),
        ("s3", "a_future_setting", "a", "b"),
        ("local", "path", "a.tfstate", "../a.tfstate"),
    ] {
        assert_ne!(
            digest(kind, &json!({ name: first }), &[]),
            digest(kind, &json!({ name: second }), &[]),
            "{first}"
        );
    }
}

#[test]
fn a_change_keeps_comments_and_line_endings() {
    let bytes = format!("\u{feff}# list\r\n\r\na {DIGEST}\r\n# previews\r\nc *\r\n");
    let mut list =
        StateList::parse("list".as_ref(), bytes.as_bytes(), Conflicts::Refuse).expect("list");
    list.text.insert(
        [Record {
            module: "b".to_owned(),
            digest: None,
        }]
        .into(),
    );
    assert_eq!(
        list.text.to_string(),
        format!("# list\r\n\r\na {DIGEST}\r\nb *\r\n# previews\r\nc *\r\n")
    );
}

#[test]
fn any_module_name_survives_and_the_lines_stay_sorted() {
    let pieces = [
        "a", "é", " ", "\t", "\n", "\r", "#", "\"", "\\", "*", "=======", "/", "\u{2028}",
    ];
    let mut seed = 1_u64;
    let mut next = || {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        usize::from(seed.to_be_bytes()[0])
    };

    let mut text = Text::parse("", Conflicts::Refuse).expect("empty");
    for count in 0..30 {
        let records = (0..count).map(|_| Record {
            module: (0..next() % 5)
                .map(|_| pieces[next() % pieces.len()])
                .collect(),
            digest: (next() % 2 == 0).then(|| DIGEST.to_owned()),
        });
        text.insert(records.collect());
    }

    assert!(text.records().is_sorted());
    assert_eq!(
        Text::parse(&text.to_string(), Conflicts::Refuse).expect("list"),
        text
    );
}

#[test]
fn a_directory_that_ends_in_a_star_admits_the_modules_below_it() {
    let text = "app *\npreviews/* *\n";
    let path = Path::new("/absent/keyhost.team.states");
    let list = StateList::parse(path, text.as_bytes(), Conflicts::Refuse).expect("list");
    assert_eq!(list.text.to_string(), text);

    for (module, is_admitted) in [
        ("app", true),
        ("app/child", false),
        ("previews", false),
        ("previews/17", true),
        ("previews/17/db", true),
        ("previews-old/17", false),
    ] {
        let directory = Path::new("/absent").join(module);
        assert_eq!(list.has_wildcard_for(&directory), is_admitted, "{module}");
    }
}

#[test]
fn parallel_writers_lose_no_line() {
    let directory = tempfile::tempdir().expect("directory");
    let key_file = &directory.path().join("keyhost.team");
    StateList::create(key_file).expect("created");

    thread::scope(|scope| {
        for number in 0..16 {
            let new = destination(directory.path(), "s3", &json!({ "key": number }), &[]);
            scope.spawn(move || {
                StateList::edit(key_file, Conflicts::Refuse, |list| list.add([&new]))
                    .expect("added")
            });
        }
    });
    assert_eq!(
        StateList::require(key_file)
            .expect("list")
            .text
            .records()
            .count(),
        16
    );
}

#[test]
fn a_list_above_the_limit_is_refused() {
    let directory = tempfile::tempdir().expect("directory");
    let key_file = directory.path().join("keyhost.team");
    fs::write(StateList::path_of(&key_file), "\n".repeat(MAXIMUM_SIZE + 1)).expect("written");

    let error = StateList::read(&key_file).err().expect("refused");
    assert!(error.to_string().contains("larger than"), "{error}");
}

#[test]
fn a_bare_carriage_return_ends_a_line() {
    let text = Text::parse(&format!("# Header\rapp {DIGEST}\r"), Conflicts::Refuse);
    assert_eq!(text.expect("valid").records().count(), 1);
}

#[test]
fn the_scheme_of_a_consul_address_is_an_option() {
    let at = |address| {
        digest(
            "consul",
            &json!({ "path": "app" }),
            &[("CONSUL_HTTP_ADDR", address)],
        )
    };
    assert_eq!(at("consul:8500"), at("https://consul:8500/"));
    assert_ne!(at("consul:8500"), at("consul:8501"));
}

#[test]
fn an_aws_profile_counts_as_the_server_that_it_selects() {
    let home = tempfile::tempdir().expect("a directory");
    let path = home.path().join("config");
    let config = "\
[default]
region = eu-west-1
[profile dev]
endpoint_url = https://dev.example
[profile prod]
endpoint_url = https://dev.example
services = own
[services own]
s3 =
  endpoint_url = https://prod.example:9000
";
    fs::write(&path, config).expect("written");
    let file = ("AWS_CONFIG_FILE", path.to_str().expect("UTF-8"));
    let with = |variable| {
        digest(
            "s3",
            &json!({ "bucket": "a", "key": "b" }),
            &[file, variable],
        )
    };

    for (profile, endpoint) in [
        ("default", ""),
        ("dev", "https://dev.example"),
        ("prod", "https://prod.example:9000"),
    ] {
        assert_eq!(
            with(("AWS_PROFILE", profile)),
            with(("AWS_ENDPOINT_URL", endpoint)),
            "{profile}"
        );
    }
    assert_ne!(with(("AWS_PROFILE", "dev")), with(("AWS_PROFILE", "prod")));
}

#[test]
fn a_kubeconfig_counts_as_the_server_that_it_selects() {
    let home = tempfile::tempdir().expect("a directory");
    let config = "\
current-context: dev
contexts:
- { name: dev, context: { cluster: small } }
- { name: prod, context: { cluster: large } }
clusters:
- name: small
  cluster:
    server: https://dev.example:6443
- name: large
  cluster:
    server: https://prod.example:6443
";
    fs::write(home.path().join("config"), config).expect("written");
    let home = ("HOME", home.path().to_str().expect("UTF-8"));
    let on = |host| digest("kubernetes", &json!({ "host": host }), &[]);

    let current = digest("kubernetes", &json!({ "config_path": "~/config" }), &[home]);
    assert_eq!(current, on("https://dev.example:6443"));
    let variables = [
        home,
        ("KUBE_CONFIG_PATHS", "/absent:~/config"),
        ("KUBE_CTX", "prod"),
    ];
    let named = digest("kubernetes", &json!({}), &variables);
    assert_eq!(named, on("https://prod.example:6443"));
    assert_ne!(current, named);
}

#[test]
fn a_backend_outside_its_cluster_has_a_line_for_each_server() {
    let settings = json!({ "secret_suffix": "app", "in_cluster_config": false });
    let on = |host| digest("kubernetes", &settings, &[("KUBE_HOST", host)]);
    assert_ne!(on("https://dev.example"), on("https://prod.example"));

    let usual = json!({ "secret_suffix": "app", "host": "https://dev.example" });
    assert_eq!(on("https://dev.example"), digest("kubernetes", &usual, &[]));
}

#[test]
fn an_earlier_line_without_the_cluster_admits_a_location_but_is_not_its_own() {
    // Release 0.13.0 wrote this line for the settings below.
    let text = b"app 1abb7ae01404f477f0e738e625993702\n";
    let path = Path::new("/absent/keyhost.team.states");
    let list = StateList::parse(path, text, Conflicts::Refuse).expect("list");
    let location = |suffix: &str| {
        let settings = json!({ "secret_suffix": suffix, "in_cluster_config": false });
        let variables = [("KUBE_HOST", "https://dev.example")];
        destination("/absent/app".as_ref(), "kubernetes", &settings, &variables)
    };

    assert!(!list.lacks(&location("app")));
    assert!(!list.has(&location("app")));
    assert!(list.lacks(&location("other")));
}
