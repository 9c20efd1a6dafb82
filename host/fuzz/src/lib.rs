//! Fuzz targets for the parsers of untrusted input. Each target accepts arbitrary bytes, and panics
//! if an invariant is violated.

use std::sync::{Arc, LazyLock};

use keyhost_config::backend::BackendBlock;
use keyhost_config::inputs::Inputs;
use keyhost_config::source::Source;
use keyhost_config::syntax::Syntax;
use keyhost_config::target::TargetName;
use keyhost_config::{Config, Context};
use keyhost_keys::key_provider::KeyProviders;
use keyhost_keys::key_provider::passphrase_check::Check;
use keyhost_keys::method::read_external_answer;
use keyhost_keys::state::StateEncryption;
use keyhost_keys::state::inspection::Inspection;
use keyhost_policy::descriptor::{self, Descriptor};
use keyhost_policy::grants::Grants;
use keyhost_policy::limits::Limits;
use keyhost_policy::log::NoLog;
use keyhost_providers::configured::credentials_object::CredentialsObject;
use keyhost_providers::kms::fuzzing as kms;
use keyhost_providers::metadata::check;
use keyhost_sandbox::component::cache::Cache;
use keyhost_sandbox::component::imports::Interface;
use keyhost_sandbox::component::weigh;
use keyhost_secrets::crypto::aead;
use keyhost_secrets::process_table::procargs::ProcArgs;
use keyhost_secrets::secret::Secret;
use keyhost_states::envelope::{Contents, Envelope, Kind};
use keyhost_states::external_key_provider::read_request;
use keyhost_storage::{KEY_LENGTH, MemoryStorage, SealedStorage, Storage};
use keyhost_terraform_plugin as terraform;
use keyhost_tofu::{fuzzing as tofu, parse_messages};

/// Parses the input as a file of public or private keys, and as a data key wrapped with age.
pub fn age_keys(data: &[u8]) {
    keyhost_native::age::parse_key_file(data);
    if let Ok(key) = keyhost_native::age::WrappedKey::parse(&String::from_utf8_lossy(data)) {
        for recipient in key.recipients() {
            assert!(!recipient.to_string().contains(['\n', '\u{1b}']));
        }
    }
}

/// Parses the input as a team key file, and as a state's team key metadata.
pub fn team_file(data: &[u8]) {
    let report = keyhost_tofu::team_commands::describe_for_fuzzing(data);
    assert!(!report.contains(['\u{1b}', '\u{202e}']));
}

/// Parses the input as a `.sops.yaml` with the members of a team.
pub fn sops_file(data: &[u8]) {
    assert!(!tofu::describe_sops_file(data).contains(['\u{1b}', '\u{202e}']));
}

/// Parses the input as a `keyhost.check`.
pub fn passphrase_check(data: &[u8]) {
    if let Some(check) = Check::parse(data) {
        assert!(Check::parse(check.to_text().as_bytes()).is_some());
    }
}

/// A team key's list of states.
pub fn state_list(data: &[u8]) {
    assert_ne!(
        keyhost_tofu::fuzzing::state_list_survives(data),
        Some(false)
    );
}

/// Checks that indenting a state changes only whitespace.
fn indent(data: &[u8]) {
    let mut indented = Vec::new();
    keyhost_keys::state::indent::write_indented(data, &mut indented).expect("written");

    let is_visible = |byte: &&u8| !byte.is_ascii_whitespace();
    assert!(
        data.iter()
            .filter(is_visible)
            .eq(indented.iter().filter(is_visible))
    );
}

/// Parses a compliance case file, which is untrusted because it is distributed with a component,
/// and generates inputs from it.
pub fn cases(data: &[u8]) {
    if let Ok(text) = std::str::from_utf8(data) {
        keyhost_compliance::fuzzing::case_file(text);
    }
}

/// Finds the credential in an `Authorization` header. It must be a long part of the header.
pub fn authorization(data: &[u8]) {
    if let Some(credential) = keyhost_secrets::authorization::credential(data) {
        assert!(credential.len() >= 16);
        assert!(
            data.windows(credential.len())
                .any(|part| part == credential)
        );
    }
}

/// Writes a component's request and a server's response as an entry of a mock.
pub fn service_entry(data: &[u8]) {
    keyhost_compliance::fuzzing::exchange(data);
}

/// Parses the input as a Git remote's URL, and as Git's settings.
pub fn git_remote(data: &[u8]) {
    keyhost_git::parse_remote_for_fuzzing(data);
}

/// Parses a proxy URL and a `NO_PROXY` list, one per line. Also checks that the input, once
/// registered as a secret, is detected in a response that echoes it.
pub fn http(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let (proxy, no_proxy) = text.split_once('\n').unwrap_or_default();
    let url = keyhost_http::Url::parse("https://a.example").expect("valid");
    let mut proxies = keyhost_http::Proxies::default();
    proxies.https = proxy.to_owned();

    // A configured proxy must be used or cause an error, and never be silently bypassed.
    assert_eq!(proxies.for_url(&url) == Ok(None), proxy.is_empty());
    proxies.no_proxy = format!("{no_proxy},a.example");
    assert_eq!(proxies.for_url(&url), Ok(None));

    let mut secrets = keyhost_http::Redactions::default();
    secrets.remember(&data.into());
    assert_eq!(secrets.occur_in(data), !data.is_empty());
}

/// Parses a KMS component's service description and unwrap request, one per line. If the host
/// accepts them, the wrap request must have the key in its key field and no undescribed field. The
/// unwrap request must keep the values of the fixed fields, and add only declared strings and
/// integers.
pub fn kms_description(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let (description, unwrap) = text.split_once('\n').unwrap_or((&text, ""));
    let key = Secret::from(&b"KEY"[..]);
    let Some((service, wrap, unwrap)) = kms::requests(description, unwrap, &key) else {
        return;
    };

    let fields = |body: &[u8], object: &Option<String>| {
        let body: serde_json::Value = serde_json::from_slice(body).expect("JSON");
        object.as_ref().map_or(&body, |name| &body[name]).clone()
    };

    let mut described = service.wrap_values();
    described.push((service.key_field.clone(), "KEY".into()));
    let wrap = fields(wrap.expose(), &service.wrap_object);
    assert_eq!(wrap.as_object().expect("object").len(), described.len());
    assert_eq!(wrap, serde_json::Value::from_iter(described));

    let unwrap = fields(unwrap.as_bytes(), &service.unwrap_object);
    for (name, value) in &service.fixed_unwrap_fields {
        assert_eq!(unwrap[name], *value);
    }
    for (name, value) in unwrap.as_object().expect("object") {
        let is_fixed = service
            .fixed_unwrap_fields
            .iter()
            .any(|(fixed, _)| fixed == name);
        assert!(service.unwrap_field_names.contains(name) || is_fixed);

        let is_u32 = value
            .as_u64()
            .is_some_and(|number| number <= u32::MAX.into());
        assert!(value.is_string() || is_u32);
    }
}

/// Parses a `login` attribute and a response, one per line. No error may show the credential, for
/// which `$SECRET` is the placeholder in the response.
pub fn kms_login(data: &[u8]) {
    let secret = "Zq81vLmW0pXe47TbKd92Hs63Rc";
    let text = String::from_utf8_lossy(data);
    let (login, response) = text.split_once('\n').unwrap_or((&text, ""));
    let mut login: serde_json::Value = serde_json::from_str(login).unwrap_or_default();

    // Skip input that contains the secret itself. The fuzzer learns it from comparisons and may use
    // it as a field name, which errors are allowed to show.
    if login.to_string().contains(secret) {
        return;
    }

    for pointer in [
        "/json/secret_id",
        "/form/apikey",
        "/password",
        "/jwt/private_key",
    ] {
        if let Some(value) = login.pointer_mut(pointer) {
            *value = secret.into();
        }
    }

    let error = kms::login(
        &login.to_string(),
        response.replace("$SECRET", secret).as_bytes(),
    );
    assert!(!error.unwrap_or_default().contains(secret));
}

/// Parses a KMS response, in which `$KEY` and `$TOKEN` are placeholders for the data key and the
/// credential. Neither may be visible in the result.
pub fn kms_response(data: &[u8]) {
    let key = Secret::from("example key of 24 bytes.".as_bytes());
    let encoded_key = "ZXhhbXBsZSBrZXkgb2YgMjQgYnl0ZXMu";
    let token = "s.Zq81vLmW0pXe47TbKd92";
    let credential = Secret::from(token.as_bytes());
    let body = String::from_utf8_lossy(data)
        .replace("$KEY", encoded_key)
        .replace("$TOKEN", token);

    let visible = kms::response(body.as_bytes(), &key, &credential);
    assert!(!visible.contains(encoded_key) && !visible.contains(token));
}

/// Parses a duration. The standard library's notation for the result must parse to the same value.
pub fn duration(data: &[u8]) {
    use keyhost_policy::duration::{parse, parse_or_seconds};

    if let Some(duration) = parse_or_seconds(&String::from_utf8_lossy(data)) {
        assert_eq!(parse(&format!("{duration:?}")), Some(duration));
    }
}

/// Parses a KMS component's wrap URL, unwrap URL and key version, separated by spaces. Inserting
/// the version must add no delimiter to the unwrap URL.
pub fn kms_urls(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    if let [wrap, unwrap, version] = text.splitn(3, ' ').collect::<Vec<_>>()[..]
        && let Ok(endpoints) = kms::Endpoints::new(wrap, unwrap)
        && let Ok(url) = endpoints.unwrap_url(Some(version))
    {
        let delimiters = |url: &str| url.matches(['/', '?', '#', '@', '%']).collect::<String>();
        assert_eq!(delimiters(&url), delimiters(unwrap));
    }
}

/// Runs the checks that a component file passes before it is compiled.
pub fn component(data: &[u8]) {
    weigh(data);
    if let Ok(interface) = Interface::of(data)
        && let Ok(kind) = interface.kind(None)
    {
        let _ = interface.check_imports(&Grants::default(), kind);
    }
}

/// Parses a configuration in HCL or JSON.
pub fn configuration(data: &[u8]) {
    if let Ok(text) = std::str::from_utf8(data) {
        let syntax = if text.trim_start().starts_with('{') {
            Syntax::Json
        } else {
            Syntax::Hcl
        };
        read(text, syntax, None);
    }
}

/// Parses `TF_ENCRYPTION`, merged over an empty configuration.
pub fn tf_encryption(data: &[u8]) {
    if let Ok(text) = std::str::from_utf8(data) {
        read("", Syntax::Hcl, Some(text));
    }
}

/// Whether the input might run commands or read files. Configurations are
/// trusted to do that, so the fuzz targets skip such input.
fn may_have_effects(text: &str) -> bool {
    let words = ["command", "file", "\\u"];
    words.iter().any(|word| text.contains(word))
}

/// Scans the input as the start of a module file. Nothing in it may hide the block that follows.
pub fn module_file(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let file = format!("{text}\nterraform {{\n  backend \"local\" {{}}\n}}\n");
    let found = BackendBlock::parse(Source::new("fuzz".to_owned(), file), Syntax::Hcl);
    assert!(!matches!(found, Ok(None)));
}

/// Parses and evaluates a backend block. The input is a module file, a NUL byte and a
/// `-backend-config` value.
pub fn backend(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let (file, value) = text.split_once('\0').unwrap_or((&text, ""));
    let syntax = if file.trim_start().starts_with('{') {
        Syntax::Json
    } else {
        Syntax::Hcl
    };

    if tofu::has_data_source(file.as_bytes(), value) {
        assert!(file.contains("terraform_remote_state"));
    }

    let source = Source::new("fuzz".to_owned(), file.to_owned());
    if let Ok(Some(block)) = BackendBlock::parse(source, syntax)
        && !may_have_effects(&text)
    {
        let context = Context::default();
        let overrides = [format!("name={value}")];
        let result = block.evaluate(
            "/nonexistent".as_ref(),
            &context,
            &Inputs::default(),
            &overrides,
        );
        assert!(result.map_or(true, |evaluated| evaluated.settings.contains_key("name")));
    }
}

/// Parses a configuration and resolves each of its targets.
fn read(text: &str, syntax: Syntax, encryption: Option<&str>) {
    if may_have_effects(text) || encryption.is_some_and(may_have_effects) {
        return;
    }

    let inputs = Inputs {
        encryption: encryption.map(|text| Secret::from(text.to_owned())),
        ..Inputs::default()
    };
    let _ = inputs.encryption_with("state {}");

    let source = Source::new("fuzz".to_owned(), text.to_owned());
    if let Ok(config) = Config::parse(source, syntax, ".".as_ref(), &inputs) {
        for name in config.targets() {
            let _ = config.target(&name);
        }
    }
}

/// Parses a credentials object, as a client passes it to the credentials helper.
pub fn credentials_object(data: &[u8]) {
    let _ = CredentialsObject::parse(data);
}

/// Builds and checks a component descriptor. The input has one string per line: the ID, the
/// version, and then the name, default and description of each attribute.
pub fn description(data: &[u8]) {
    const TYPES: [descriptor::AttributeType; 8] = [
        descriptor::AttributeType::String,
        descriptor::AttributeType::Number,
        descriptor::AttributeType::Bool,
        descriptor::AttributeType::ListOfString,
        descriptor::AttributeType::MapOfString,
        descriptor::AttributeType::Passphrase,
        descriptor::AttributeType::Key,
        descriptor::AttributeType::KeyProvider,
    ];

    let text = String::from_utf8_lossy(data);
    let mut lines = text.split('\n');
    let mut next = || lines.next().map(str::to_owned);
    let id = next().unwrap_or_default();
    let version = next().unwrap_or_default();

    let mut attributes = Vec::new();
    while let Some(name) = next() {
        let default = next();
        let description = next().unwrap_or_default();
        let kind = TYPES[description.len() % TYPES.len()];
        let default = default.as_deref().filter(|default| !default.is_empty());
        let required = default.is_none();
        attributes.push(descriptor::Attribute::described(
            name,
            kind,
            required,
            default,
            description,
        ));
    }

    if let Ok(descriptor) = Descriptor::described(id, version, attributes.into_iter()) {
        let _ = descriptor.check();
    }
}

static CONFIG: LazyLock<Config> = LazyLock::new(|| {
    let key = "[0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15]";
    let text = format!(
        r#"
encryption {{
  method "aes_gcm" "main" {{
    keys = {{ encryption_key = {key}, decryption_key = {key} }}
  }}
  method "unencrypted" "none" {{}}
  state {{
    method = method.aes_gcm.main
    fallback {{
      method = method.unencrypted.none
    }}
  }}
}}
"#
    );
    let source = Source::new("fuzz.hcl".to_owned(), text);
    Config::parse(source, Syntax::Hcl, ".".as_ref(), &Inputs::default()).expect("configuration")
});

/// Parses a state or plan, encrypted or not. Any plaintext that is recovered must round-trip.
pub fn envelope(data: &[u8]) {
    indent(data);
    decrypted_state(data);
    assert!(!tofu::loses_own_fields(data));
    tofu::is_plaintext(data);

    let Ok(contents) = Contents::of(data.to_vec().into()) else {
        return;
    };
    if let Ok(inspection) = Inspection::of(&contents) {
        assert!(format!("{inspection:?}").len() < 1_000_000);
    }

    let providers = KeyProviders::new(&CONFIG, Cache::none(), Arc::new(NoLog));
    let target = CONFIG.target(&TargetName::State).expect("target");
    let states = StateEncryption::new(target, &providers);

    if let Ok(opened) = states.open(contents, Kind::State)
        && let Ok(sealed) = states.seal(opened.plaintext.clone(), Kind::State)
    {
        let mut written = Vec::new();
        sealed.write(&mut written).expect("written");
        let again = Contents::of(written.into()).expect("an envelope");
        let again = states.open(again, Kind::State).expect("decrypts");
        assert!(again.plaintext == opened.plaintext);
    }
}

/// Takes the input for an authenticated plaintext. `state decrypt`, which parses only its start, must
/// accept whatever the whole parse accepts.
fn decrypted_state(data: &[u8]) {
    let key = Secret::new((0..16).collect());
    let parsed = Contents::with_identity(data.to_vec().into());
    let envelope = Envelope {
        identity: parsed.ok().and_then(|(_, identity)| identity),
        metadata: [].into(),
        encrypted_data: aead::seal_in_place(&key, data.to_vec().into(), &[]).expect("encrypted"),
    };

    let providers = KeyProviders::new(&CONFIG, Cache::none(), Arc::new(NoLog));
    let target = CONFIG.target(&TargetName::State).expect("target");
    let states = StateEncryption::new(target, &providers);

    let whole = states.open(Contents::Encrypted(envelope.clone()), Kind::State);
    let leading = states.open_for_output(Contents::Encrypted(envelope), Kind::State);
    assert!(whole.is_err() || leading.is_ok());
}

/// Parses a response from an external method or key provider.
pub fn external_answer(data: &[u8]) {
    read_external_answer(data);
    keyhost_providers::is_external_response(data);
}

/// Parses the messages between OpenTofu, the keyhost process that it starts, and the agent.
pub fn agent_message(data: &[u8]) {
    parse_messages(data);
}

/// Parses a value of `TF_CLI_ARGS` and the arguments of `tofu`, which null bytes separate.
pub fn command_line(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let mut parts = text.split('\0');
    let inherited = parts.next().unwrap_or_default();
    let words = tofu::command_words(parts.map(str::to_owned).collect(), inherited);

    // After `--`, which quotes can disguise, any word is an operand.
    if text.contains("--") || inherited.contains(['"', '\'', '\\']) {
        return;
    }

    // An option that was taken for an operand could be taken for the workspace.
    assert!(
        words
            .iter()
            .flatten()
            .all(|word| word == "-" || !word.starts_with('-'))
    );
}

/// Parses the arguments of a process as macOS reports them. None may be lost, split or changed.
pub fn process_arguments(data: &[u8]) {
    let Some(parsed) = ProcArgs::parse(data) else {
        return;
    };
    let count = i32::try_from(parsed.arguments.len()).expect("a C int");
    assert!(data.starts_with(&count.to_ne_bytes()));

    let mut strings = parsed.arguments;
    assert!(strings.iter().all(|argument| !argument.contains(&0)));
    strings.push(parsed.environment);
    assert!(data.ends_with(&strings.join(&0)));
}

/// Parses OpenTofu's request to an external key provider.
pub fn external_request(data: &[u8]) {
    let _ = read_request(data);
}

/// Checks key provider metadata, which an attacker can write.
pub fn metadata(data: &[u8]) {
    if let Ok(text) = std::str::from_utf8(data) {
        let _ = check("key_provider.pbkdf2.main", text, &Limits::default());
    }
}

/// Checks that sealed storage rejects the input as a forged entry, and round-trips it as a value.
pub fn storage_entry(data: &[u8]) {
    let storage = Arc::new(MemoryStorage::default());
    storage.set("bucket", "key", data).expect("set");
    let sealed = SealedStorage::new(storage, Secret::new(vec![7; KEY_LENGTH])).bucket("bucket");
    assert!(sealed.get("key").is_err());

    sealed.set("key", data).expect("set");
    let decrypted = sealed.get("key").expect("decrypts").expect("exists");
    assert_eq!(decrypted.expose(), data);
}

/// Parses the input as an OCI reference, a manifest, a Sigstore bundle and a registry credentials
/// file.
pub fn oci(data: &[u8]) {
    keyhost_oci::fuzzing::parse(data);
}

/// Decodes a configuration as Terraform sends it to a plugin.
pub fn terraform_message(data: &[u8]) {
    const TYPES: [terraform::AttributeType; 5] = [
        terraform::AttributeType::String,
        terraform::AttributeType::Number,
        terraform::AttributeType::Bool,
        terraform::AttributeType::ListOfString,
        terraform::AttributeType::MapOfString,
    ];

    let attributes: Vec<_> = TYPES
        .iter()
        .zip('a'..)
        .map(|(kind, name)| terraform::Attribute {
            name: name.to_string(),
            kind: *kind,
            role: terraform::Role::Optional,
            sensitive: false,
            description: String::new(),
        })
        .collect();
    terraform::read_message(data, &attributes);
}
