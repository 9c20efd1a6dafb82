//! The parts of a [`Config`](crate::Config).

pub use keyhost_components::Official;
pub use keyhost_config::KeySecret;
pub use keyhost_config::components::{ComponentConfig, ComponentEditor, ComponentSource, Signer};
pub use keyhost_config::decode::{Decoded, KeySource};
pub use keyhost_config::method::{ExternalMethod, Method};
pub use keyhost_config::outline::Outline;
pub use keyhost_config::recovery::RecoveryConfig;
pub use keyhost_config::source::Source;
pub use keyhost_config::storage::{ClientCertificate, StorageConfig};
pub use keyhost_config::syntax::Syntax;
pub use keyhost_config::target::NamedMethod;
