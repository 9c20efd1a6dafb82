//! The components bundled with keyhost. `make components` builds them from `guest-providers`, and
//! CI checks that the committed files match.

use keyhost_policy::grants::Grants;

/// A bundled component, which needs no `component` block.
#[derive(Debug)]
pub struct Official {
    /// Its type: the first label of the blocks that use it.
    pub name: &'static str,
    /// The WebAssembly binary.
    pub bytes: &'static [u8],
    /// The component precompiled for Wasmtime's interpreter. It runs on any CPU without
    /// compilation.
    pub bytecode: &'static [u8],
    /// Whether it stores values, and therefore gets the `storage` grant.
    storage: bool,
}

macro_rules! official {
    ($name:literal) => {
        Official {
            name: $name,
            bytes: include_bytes!(concat!("../", $name, ".wasm")),
            bytecode: include_bytes!(concat!("../", $name, ".cwasm")),
            storage: false,
        }
    };
}

const SESSION: Official = Official {
    storage: true,
    ..official!("session")
};

/// Every bundled component, ordered by name.
pub static BUNDLED: &[Official] = &[
    official!("argon2id"),
    official!("azure_vault"),
    official!("derived-key"),
    official!("env"),
    official!("exoscale_kms"),
    official!("gcp_kms"),
    official!("hkdf"),
    official!("oci_kms"),
    official!("openbao-kv"),
    official!("ovh_kms"),
    official!("pbkdf2"),
    official!("scaleway_kms"),
    SESSION,
    official!("static"),
    official!("storage"),
    official!("xor"),
];

/// Eight of the bundled components. The length is part of the type, so the list cannot grow.
#[deprecated(note = "use `BUNDLED`")]
pub static ALL: [Official; 8] = [
    official!("derived-key"),
    official!("env"),
    official!("openbao-kv"),
    official!("pbkdf2"),
    SESSION,
    official!("static"),
    official!("storage"),
    official!("xor"),
];

/// Finds a bundled component by its type name.
pub fn named(name: &str) -> Option<&'static Official> {
    BUNDLED.iter().find(|official| official.name == name)
}

impl Official {
    /// The grants that apply unless the operator configures others.
    pub fn grants(&self) -> Grants {
        Grants {
            storage: self.storage,
            ..Grants::default()
        }
    }
}
