version: 2
updates:
  # guest-providers is left out. Its manifests and lock file determine the bytes of the bundled
  # components, so an update there needs `make components` with the recorded compiler.
  - package-ecosystem: cargo
    directories: [/, /host/fuzz]
    exclude-paths: ["guest-providers/**"]
    schedule:
      interval: weekly
    cooldown:
      default-days: 7
    groups:
      # Its security fixes come separately, because they can change the components' bytecode.
      wasmtime:
        patterns: ["wasmtime*", "cranelift*", "pulley*"]
      compatible:
        update-types: [minor, patch]
    ignore:
      # The bundled components' bytecode belongs to one Wasmtime release line.
      - dependency-name: "wasmtime*"
        update-types: ["version-update:semver-major"]
      - dependency-name: pulley-interpreter
        update-types: ["version-update:semver-major"]
      # These generate the components' bindings, or write their files.
      - dependency-name: "wit-*"
        update-types: ["version-update:semver-major", "version-update:semver-minor"]
      - dependency-name: "wasm-*"
        update-types: ["version-update:semver-major", "version-update:semver-minor"]
      - dependency-name: wasmparser
        update-types: ["version-update:semver-major", "version-update:semver-minor"]
      - dependency-name: wasi-preview1-component-adapter-provider
        update-types: ["version-update:semver-major", "version-update:semver-minor"]

  - package-ecosystem: github-actions
    directories: [/, /compliance]
    schedule:
      interval: weekly
    cooldown:
      default-days: 7
