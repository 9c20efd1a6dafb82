//! Components, as the plugin serves them.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, UNIX_EPOCH};

use keyhost::Error;
use keyhost::agent::Client;
use keyhost::clock::WallClock;
use keyhost::defaults;
use keyhost::ephemeral::EphemeralResources as Components;
use keyhost::ephemeral::renewal::with_margin;
use keyhost::key_provider::KeyProviders;
use keyhost::storage;
use keyhost_config::Config;
use keyhost_config::reference::Address;
use keyhost_policy::kind::PluginKind;
use keyhost_policy::log::{Level, LogSink};
use keyhost_sandbox::component::cache::Cache;
use keyhost_sandbox::plugins::ephemeral_resource::Lease as HostLease;
use keyhost_terraform_plugin::{Diagnostic, EphemeralResources, Lease, Opened, ResourceType};
use serde_json::{Map, Value};

use crate::reference::reference;
use crate::{key, say, schema};

/// The name of what terraform configures, in messages and for keys.
const NAME: &str = "terraform";

/// What is served: the ephemeral resource components of a configuration, or what is wrong
/// with it.
pub(crate) struct Provider {
    components: Result<Components<'static>, Diagnostic>,
    log: Arc<PluginLog>,
}

/// Terraform keeps messages in its own log, and shows none: they are kept for the next
/// error.
#[derive(Default)]
struct PluginLog(Mutex<Vec<String>>);

/// The most messages that are shown with an error.
const SHOWN_MESSAGES: usize = 10;

impl LogSink for PluginLog {
    fn record(&self, component: &str, level: Level, message: &str) {
        if level >= Level::Warn {
            let text = format!("{level}: component \"{component}\": {message}");
            say(&text);
            let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            if kept.len() < SHOWN_MESSAGES {
                kept.push(text);
            }
        }
    }
}

impl PluginLog {
    fn take(&self) -> Vec<String> {
        std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// What Terraform keeps for itself in every block.
const RESERVED: [&str; 7] = [
    "connection",
    "count",
    "depends_on",
    "for_each",
    "lifecycle",
    "provider",
    "provisioner",
];

type Answer<T> = Result<T, Vec<Diagnostic>>;

impl Provider {
    /// A provider over a configuration. What is wrong with one is told as a
    /// diagnostic, when a resource is asked for.
    pub(crate) fn new(config: keyhost::Result<Config>) -> Self {
        let wrong = |error| match error {
            Error::Config(error) if error.is_unreadable() => Diagnostic::error(
                "Missing configuration",
                format!(
                    "{error}\n\
                     help: set KEYHOST_CONFIG, or put keyhost.hcl in the module's directory"
                ),
            ),
            error => Diagnostic::error("Invalid configuration", error.to_string()),
        };
        let log = Arc::new(PluginLog::default());
        let components = config.map_err(wrong);
        Self {
            components: components.and_then(|config| self::components(config, Arc::clone(&log))),
            log,
        }
    }

    /// The documentation of every type, in Markdown.
    pub(crate) fn reference(&self) -> Answer<String> {
        Ok(reference(&self.types()?))
    }

    fn with<T>(
        &self,
        work: impl FnOnce(&Components<'static>) -> Result<T, Diagnostic>,
    ) -> Answer<T> {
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

/// The components of a configuration. Like it, they live as long as the process: what is
/// loaded and derived serves later calls.
fn components(config: Config, log: Arc<PluginLog>) -> Result<Components<'static>, Diagnostic> {
    let config: &'static Config = Box::leak(Box::new(config));
    let warn = |text: &str| say(&format!("warning: {text}"));
    let cache = defaults::cache().map_or_else(Cache::none, |directory| {
        Cache::new(directory, Box::new(warn))
    });
    let storage = storage::configured(config);
    let storage =
        storage.map_err(|error| Diagnostic::error("Cannot open the store", error.to_string()))?;
    let agent = crate::config_path()
        .ok()
        .and_then(|path| Client::from_environment(&path));
    let providers = KeyProviders::new(config, cache, log).with_agent(agent);
    Ok(Components::new(providers, storage))
}

/// What a type is called in messages, by the component that it is.
fn address(components: &Components<'_>, type_name: &str) -> Result<Address, Diagnostic> {
    let named = components.components(|name| schema::type_name(name) == type_name);
    let named = named.map_err(told)?;
    // The operator's own comes before one of the same type that comes with keyhost.
    let own = named.iter().find(|component| component.official.is_none());
    let address = own
        .or(named.first())
        .map(|component| Address::new(PluginKind::EphemeralResource, &component.name, NAME));
    address.ok_or_else(|| Diagnostic::error("Unknown type", "keyhost has no such component."))
}

impl EphemeralResources for Provider {
    fn types(&self) -> Answer<Vec<ResourceType>> {
        self.with(|components| {
            let mut declared = components.types().map_err(told)?;
            declared.sort_by_key(|(component, _)| component.official.is_some());
            let mut types = vec![("", key::resource_type())];
            for (component, descriptor) in &declared {
                let name = component.name.as_str();
                let new = schema::resource_type(name, descriptor);
                match types.iter().find(|(_, known)| known.name == new.name) {
                    Some(_) if component.official.is_some() => continue,
                    Some((other, _)) => return Err(same_type(name, other, &new.name)),
                    None => {}
                }
                let mut attributes = new.attributes.iter();
                let reserved = attributes.find(|one| RESERVED.contains(&one.name.as_str()));
                if let Some(reserved) = reserved {
                    let detail = format!(
                        "The component \"{name}\" has an attribute or output named {}, which Terraform reserves.",
                        reserved.name
                    );
                    return Err(Diagnostic::error("Reserved name", detail));
                }
                types.push((name, new));
            }
            Ok(types.into_iter().map(|(_, served)| served).collect())
        })
    }

    fn validate(&self, type_name: &str, config: &Map<String, Value>) -> Vec<Diagnostic> {
        if type_name == key::TYPE {
            return key::address(config).err().into_iter().collect();
        }
        // Values that are not known yet are missing here: the rest is judged when
        // the resource is opened.
        Vec::new()
    }

    fn open(&self, type_name: &str, config: &Map<String, Value>) -> Answer<Opened> {
        self.with(|components| {
            if type_name == key::TYPE {
                return key::open(components, config);
            }
            let resource = components.load_given(&address(components, type_name)?, config);
            let now = WallClock::system().seconds();
            let open = resource.and_then(|resource| resource.open(now));
            let open = open.map_err(told)?;
            let outputs = open.outputs();
            let mut values = outputs.values.clone();
            for (name, secret) in &outputs.secrets {
                values.insert(name.clone(), key::text(secret));
            }
            Ok(Opened {
                values,
                lease: lease(open.lease()),
            })
        })
    }

    fn renew(&self, type_name: &str, private: &[u8]) -> Answer<Lease> {
        self.with(|components| {
            let address = address(components, type_name)?;
            let open = components.resume(&address, resumed(private));
            let mut open = open.map_err(told)?;
            open.renew(WallClock::system().seconds()).map_err(told)?;
            Ok(lease(open.lease()))
        })
    }

    fn close(&self, type_name: &str, private: &[u8]) -> Answer<()> {
        if type_name == key::TYPE {
            return Ok(());
        }
        self.with(|components| {
            let address = address(components, type_name)?;
            let open = components.resume(&address, resumed(private));
            open.and_then(|open| open.close()).map_err(told)
        })
    }
}

fn same_type(name: &str, other: &str, served: &str) -> Diagnostic {
    let other = match other {
        "" => "keyhost's own type".to_owned(),
        other => format!("the component \"{other}\""),
    };
    let detail = format!(
        "The component \"{name}\" and {other} would both be keyhost_{served}. Rename the component."
    );
    Diagnostic::error("Duplicate resource type", detail)
}

/// What terraform kept in memory for the component.
fn resumed(private: &[u8]) -> HostLease {
    HostLease {
        private: String::from_utf8_lossy(private).into_owned(),
        renew_at: None,
        ends_at: None,
    }
}

fn lease(lease: &HostLease) -> Lease {
    // Terraform renews at the very time, which is too late for a lease's end.
    let now = WallClock::system().seconds();
    let renew_at = lease.renew_at.map(|at| with_margin(at, now));
    let time = |seconds| UNIX_EPOCH.checked_add(Duration::from_secs(seconds));
    Lease {
        private: lease.private.clone().into_bytes(),
        renew_at: renew_at.and_then(time),
        ends_at: lease.ends_at.and_then(time),
    }
}

fn told(error: Error) -> Diagnostic {
    match error {
        Error::Attribute(error) => {
            let attribute = error.attribute.clone();
            Diagnostic::error("Invalid attribute", error.to_string()).about(attribute)
        }
        other => Diagnostic::error("keyhost failed", other.to_string()),
    }
}
