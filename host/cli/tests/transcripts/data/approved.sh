# shellcheck shell=bash
# The project of approved.md. Its components are copies of bundled ones with other digests.

# block TYPE [LINE]: prints the pinned block of $TOP/TYPE.wasm.
block() {
    printf 'component "%s" {\n  path = "%s"\n  sha256 = "%s"\n  %s\n}\n' \
        "$1" "$TOP/$1.wasm" "$(sha256sum <"$TOP/$1.wasm" | cut -c -64)" "${2:-}"
}

# release TYPE BUNDLED: writes a component that differs from a bundled one by a custom section.
release() {
    { cat "$GUESTS/$2.wasm"; printf '\0\2\1x'; } >"$TOP/$1.wasm"
    cp "$GUESTS/$2.compliance.toml" "$TOP/$1.compliance.toml"
}

# Writes a module whose state `acme` encrypts, with the credentials helper `tokens` and the lease `signer`.
new_project() {
    release acme pbkdf2
    release tokens env
    release signer session
    git init --quiet
    new_module

    { block acme; block tokens; block signer 'grants { storage = true }'; } >keyhost.hcl
    cat >>keyhost.hcl <<'END'
encryption {
  key_provider "acme" "main" {
    passphrase    = "correct horse battery staple"
    hash_function = "sha256"
    iterations    = 200000
  }
  key_provider "static" "store" { key = "ffeeddccbbaa99887766554433221100ffeeddccbbaa99887766554433221100" }
  method "aes_gcm" "main" { keys = key_provider.acme.main }
  method "aes_gcm" "store" { keys = key_provider.static.store }
  state { method = method.aes_gcm.main }
}
storage "file" {
  path   = "store.redb"
  method = method.aes_gcm.store
}
credentials_helper "tokens" {
  tokens = { "example.com" = "abc" }
}
ephemeral_resource "signer" "api" {
  key     = key_provider.static.store
  subject = "ci"
}
END
}

# approve_all_but [TYPE]: writes the list.
approve_all_but() {
    sed -n '/^component/,/^}/p' "$TOP/project/keyhost.hcl" | sed "/^component \"${1:-}\"/,/^}/d" >"$TOP/approved.hcl"
}

# refusal COMMAND...: prints which component a command refuses, even if tofu wraps the message.
refusal() { phrase 'the component "[a-z]+" (is not approved|has grants that are not approved: [a-z]+)' "$@"; }

# without_digests: a filter for `through`.
without_digests() { sed -E 's/[0-9a-f]{64}/HEX/'; }
