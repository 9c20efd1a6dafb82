//! Serves components as Terraform ephemeral resources.

use std::fs::File;
use std::io::Write;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use keyhost_config::Config;
use keyhost_config::program::show_on_terminal;
use keyhost_config::reference::Address;
use keyhost_keys::agent::Client;
use keyhost_keys::ephemeral::EphemeralResources as Components;
use keyhost_keys::ephemeral::renewal::with_margin;
use keyhost_keys::error::Error;
use keyhost_keys::key_provider::KeyProviders;
use keyhost_keys::storage;
use keyhost_policy::kind::PluginKind;
use keyhost_policy::log::{Level, LogSink};
use keyhost_providers::clock::WallClock;
use keyhost_sandbox::component::cache::{Cache, announcing};
use keyhost_sandbox::plugins::ephemeral_resource::Lease as HostLease;
use keyhost_secrets::message::{Explain, Message};
use keyhost_terraform_plugin::{Diagnostic, EphemeralResources, Lease, Opened, ResourceType};
use keyhost_tofu::defaults;
use parking_lot::Mutex;
use serde_json::{Map, Value};

use crate::reference::reference;
use crate::{key, log_line, schema};

/// keyhost addresses a resource as `TYPE.NAME`. Every resource that Terraform configures gets this
/// `NAME`, which appears in messages.
const NAME: &str = "terraform";

/// The ephemeral resource components of a configuration, or the error from loading it.
pub(crate) struct Provider {
    components: Result<Components<'static>, Diagnostic>,
    log: Arc<PluginLog>,
}

/// Buffers warnings to attach to the next response, because Terraform only logs a plugin's messages
/// and never shows them.
#[derive(Default)]
struct PluginLog(Mutex<Vec<String>>);

/// The maximum number of messages attached to a response.
const MAXIMUM_MESSAGES: usize = 10;

impl LogSink for PluginLog {
    fn record(&self, component: &str, level: Level, message: &str) {
        if level >= Level::Warn {
            self.push(format!("{level}: component \"{component}\": {message}"));
        }
    }

    fn warn(&self, subject: &str, message: &Message) {
        self.push(format!("{subject}: {message}"));
    }
}

impl PluginLog {
    fn push(&self, text: String) {
        log_line(&text);
        let mut messages = self.0.lock();
        if messages.len() < MAXIMUM_MESSAGES {
            messages.push(text);
        }
    }

    fn take(&self) -> Vec<String> {
        std::mem::take(&mut *self.0.lock())
    }
}

/// Names that Terraform reserves in every resource block.
const RESERVED: [&str; 7] = [
    "connection",
    "count",
    "depends_on",
    "for_each",
    "lifecycle",
    "provider",
    "provisioner",
];

type ProviderResult<T> = Result<T, Vec<Diagnostic>>;

impl Provider {
    /// Creates a provider. A configuration error is reported later, as a diagnostic in response to
    /// a request.
    pub(crate) fn new(config: keyhost_keys::error::Result<Config>) -> Self {
        let log = Arc::new(PluginLog::default());
        let components = config
            .map_err(config_error)
            .and_then(|config| components(config, Arc::clone(&log)));
        Self { components, log }
    }

    /// The documentation of every type, in Markdown.
    pub(crate) fn reference(&self) -> ProviderResult<String> {
        Ok(reference(&self.types()?))
    }

    fn with_components<T>(
        &self,
        work: impl FnOnce(&Components<'static>) -> Result<T, Diagnostic>,
    ) -> ProviderResult<T> {
        let components = self.components.as_ref().map_err(Clone::clone);
        components.and_then(work).map_err(|mut error| {
            for message in self.log.take() {
                error.detail.push('\n');
                error.detail.push_str(&message);
            }
            vec![error]
        })
    }
}

/// Sets up the components of `config`. The configuration is leaked so that they live as long as the
/// process, and later calls reuse loaded components and derived keys.
fn components(config: Config, log: Arc<PluginLog>) -> Result<Components<'static>, Diagnostic> {
    let config: &'static Config = Box::leak(Box::new(config));

    let warn = |warning: &Message| log_line(&format!("warning: {warning}"));
    let cache = defaults::cache().map_or_else(Cache::none, |directory| {
        Cache::new(directory, Box::new(warn))
    });
    let cache = announcing(cache, |name| {
        let line = format!("keyhost: compiling the component \"{name}\" for its first use\n");
        show_on_terminal(line.as_bytes());
    });

    let storage = storage::configured(config)
        .map_err(|error| Diagnostic::error("Cannot open the store", error.to_string()))?;

    let agent = crate::config_path()
        .ok()
        .and_then(|path| Client::from_environment(&path));
    let providers = KeyProviders::new(config, cache, log).with_agent(agent);
    Ok(Components::new(providers, storage).automated(keyhost_tofu::is_automated()))
}

/// The address of the component that implements a resource type.
fn address(components: &Components<'_>, type_name: &str) -> Result<Address, Diagnostic> {
    let matching = components
        .components(|name| schema::type_name(name) == type_name)
        .map_err(to_diagnostic)?;

    // A configured component takes precedence over a bundled one of the same type.
    matching
        .iter()
        .find(|component| component.official.is_none())
        .or(matching.first())
        .map(|component| Address::new(PluginKind::EphemeralResource, &component.name, NAME))
        .ok_or_else(|| Diagnostic::error("Unknown type", "keyhost has no such component."))
}

impl EphemeralResources for Provider {
    fn types(&self) -> ProviderResult<Vec<ResourceType>> {
        self.with_components(|components| {
            let mut declared = components.types().map_err(to_diagnostic)?;
            declared.sort_by_key(|(component, _)| component.official.is_some());

            let mut types = vec![("", key::resource_type())];
            for (component, descriptor) in &declared {
                let name = component.name.as_str();
                let new = schema::resource_type(name, descriptor);
                match types.iter().find(|(_, known)| known.name == new.name) {
                    Some(_) if component.official.is_some() => continue,
                    Some((other, _)) => return Err(duplicate_type_error(name, other, &new.name)),
                    None => {}
                }
                check_reserved_names(name, &new)?;
                types.push((name, new));
            }

            Ok(types.into_iter().map(|(_, served)| served).collect())
        })
    }

    fn validate(&self, type_name: &str, config: &Map<String, Value>) -> Vec<Diagnostic> {
        if type_name == key::TYPE {
            return key::address(config).err().into_iter().collect();
        }

        // `config` omits values that are not known yet, so the other resource types are validated
        // when they are opened.
        Vec::new()
    }

    fn open(&self, type_name: &str, config: &Map<String, Value>) -> ProviderResult<Opened> {
        self.with_components(|components| {
            if type_name == key::TYPE {
                return key::open(components, config);
            }

            let address = address(components, type_name)?;
            let open = components
                .load_given(&address, config)
                .and_then(|resource| resource.open(WallClock::system().seconds()))
                .map_err(to_diagnostic)?;

            let outputs = open.outputs();
            let mut values = outputs.values.clone();
            for (name, secret) in &outputs.secrets {
                values.insert(name.clone(), key::secret_to_json(secret));
            }

            Ok(Opened {
                values,
                lease: lease(open.lease()),
            })
        })
    }

    fn renew(&self, type_name: &str, private: &[u8]) -> ProviderResult<Lease> {
        self.with_components(|components| {
            let address = address(components, type_name)?;
            let mut open = components
                .resume(&address, host_lease(private))
                .map_err(to_diagnostic)?;

            open.renew(WallClock::system().seconds())
                .map_err(to_diagnostic)?;
            Ok(lease(open.lease()))
        })
    }

    fn close(&self, type_name: &str, private: &[u8]) -> ProviderResult<()> {
        if type_name == key::TYPE {
            return Ok(());
        }

        self.with_components(|components| {
            let address = address(components, type_name)?;
            components
                .resume(&address, host_lease(private))
                .and_then(|open| open.close())
                .map_err(to_diagnostic)
        })
    }

    fn report_unclosed(&self, error: &Diagnostic) {
        if let Some(agent) = Client::from_environment("".as_ref())
            && agent.forward_warning(&error.detail)
        {
            return;
        }

        if let Ok(mut terminal) = File::options().write(true).open("/dev/tty") {
            // The log has the error too.
            let _ = writeln!(terminal, "warning: {}", error.detail);
        }
    }

    fn take_warnings(&self) -> Vec<Diagnostic> {
        self.log
            .take()
            .into_iter()
            .map(|text| Diagnostic::warning("Message from keyhost", text))
            .collect()
    }
}

fn check_reserved_names(component: &str, resource_type: &ResourceType) -> Result<(), Diagnostic> {
    for attribute in &resource_type.attributes {
        if RESERVED.contains(&attribute.name.as_str()) {
            let detail = format!(
                "The component \"{component}\" has an attribute or output named {}, which Terraform reserves.",
                attribute.name
            );
            return Err(Diagnostic::error("Reserved name", detail));
        }
    }
    Ok(())
}

fn config_error(error: Error) -> Diagnostic {
    match error {
        Error::Config(error) if error.is_unreadable() => {
            let message = error
                .explain()
                .help("set KEYHOST_CONFIG, or put keyhost.hcl in the module's directory");
            Diagnostic::error("Missing configuration", message.to_string())
        }
        error => Diagnostic::error("Invalid configuration", error.to_string()),
    }
}

fn duplicate_type_error(name: &str, other: &str, served: &str) -> Diagnostic {
    let other = match other {
        "" => "keyhost's own type".to_owned(),
        other => format!("the component \"{other}\""),
    };
    let detail = format!(
        "The component \"{name}\" and {other} would both be keyhost_{served}. Rename the component."
    );
    Diagnostic::error("Duplicate resource type", detail)
}

/// Rebuilds the host's lease from the private state that Terraform kept in memory.
fn host_lease(private: &[u8]) -> HostLease {
    HostLease {
        private: String::from_utf8_lossy(private).into_owned(),
        renew_at: None,
        ends_at: None,
    }
}

fn lease(lease: &HostLease) -> Lease {
    // Ask for the renewal early: Terraform renews at exactly the given time, which is too late if
    // the lease expires then.
    let now = WallClock::system().seconds();
    let renew_at = lease.renew_at.map(|at| with_margin(at, now));

    let time = |seconds| UNIX_EPOCH.checked_add(Duration::from_secs(seconds));
    Lease {
        private: lease.private.clone().into_bytes(),
        renew_at: renew_at.and_then(time),
        ends_at: lease.ends_at.and_then(time),
    }
}

fn to_diagnostic(error: Error) -> Diagnostic {
    match error {
        Error::Attribute(error) => {
            let attribute = error.attribute.clone();
            Diagnostic::error("Invalid attribute", error.to_string()).about(attribute)
        }
        other => Diagnostic::error("keyhost failed", other.to_string()),
    }
}
