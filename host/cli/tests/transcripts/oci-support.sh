# shellcheck shell=bash
# Helpers for transcripts that use docker-registry, oras and cosign.

# shellcheck source=/dev/null
. "$(dirname "${BASH_SOURCE[0]}")/support.sh"

unset "${!COSIGN_@}" "${!SIGSTORE_@}" "${!DOCKER_@}" "${!REGISTRY_@}" "${!XDG_@}" KEYHOST_COMPONENT_DIR
export CARGO_HOME=${CARGO_HOME:-$HOME/.cargo} RUSTUP_HOME=${RUSTUP_HOME:-$HOME/.rustup}

# become NAME: moves to the home directory of another user.
become() {
    export HOME=$TOP/$1
    mkdir -p "$HOME" && cd "$HOME" || return
}

# start_registry: sets REGISTRY to the address of a registry that requires `login`.
start_registry() {
    # The bcrypt hash of "registry-password".
    # shellcheck disable=SC2016
    echo 'user:$2b$04$bnbluqflERvziXDQ2ESDoO0H7zEHAy4LL1pL1bvuvUdRPDzxsuTQu' >"$SERVERS/htpasswd"
    cat >"$SERVERS/registry.yml" <<END
version: 0.1
storage: {filesystem: {rootdirectory: "$SERVERS/registry"}}
auth: {htpasswd: {realm: test, path: "$SERVERS/htpasswd"}}
END
    start_server registry env REGISTRY_HTTP_ADDR=127.0.0.1:@PORT@ docker-registry serve "$SERVERS/registry.yml"
    REGISTRY=localhost:$PORT
}

# Writes the file as `docker login` does. `oras login` could choose the desktop's keychain.
login() {
    mkdir -p ~/.docker
    printf '{"auths": {"%s": {"auth": "%s"}}}' "$REGISTRY" "$(printf user:registry-password | base64)" \
        >~/.docker/config.json
}

# stored_blob FILE: prints where the registry keeps its copy of FILE.
stored_blob() {
    local digest
    digest=$(sha256sum <"$1")
    echo "$SERVERS/registry/docker/registry/v2/blobs/sha256/${digest:0:2}/${digest:0:64}/data"
}

# The test registry is cosign's proxy and TUF mirror, so no request can leave this machine.
cosign() {
    local guard=http://${REGISTRY:?}
    quietly env COSIGN_PASSWORD= TUF_MIRROR="$guard/tuf" HTTPS_PROXY="$guard" HTTP_PROXY="$guard" \
        NO_PROXY=localhost cosign "$@"
}

# Options for `cosign sign` and `cosign attest` that name no Sigstore service.
echo '{"mediaType": "application/vnd.dev.sigstore.signingconfig.v0.2+json"}' >"$SERVERS/signing.json"
echo '{"mediaType": "application/vnd.dev.sigstore.trustedroot+json;version=0.1"}' >"$SERVERS/root.json"
# shellcheck disable=SC2034
OFFLINE=(--signing-config "$SERVERS/signing.json" --trusted-root "$SERVERS/root.json")
