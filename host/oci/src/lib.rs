//! Publishes, downloads and verifies keyhost components in OCI registries.
