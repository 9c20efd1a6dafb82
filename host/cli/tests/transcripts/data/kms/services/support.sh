# shellcheck shell=bash
# Starts OpenBao, and the emulator of the other services at $SERVICES_URL. Load ../../../support.sh
# and ../support.sh first.

SERVICES=$TRANSCRIPT_DATA/kms/services
TENANT=aaaaaaaa-bbbb-4ccc-8ddd-eeeeeeeeeeee
export PYTHONDONTWRITEBYTECODE=1
unset "${!EXOSCALE_@}" "${!OCI_@}" all_proxy ALL_PROXY

# tenant_request PATH JSON: configures the OpenBao namespace $TENANT.
tenant_request() { bao_request "$TENANT/$1" --data "$2" >/dev/null; }

start_openbao
bao_request "sys/namespaces/$TENANT" --data '{}' >/dev/null
tenant_request sys/mounts/transit '{"type": "transit"}'
tenant_request transit/keys/state '{}'
tenant_request sys/policies/acl/state '{"policy": "path \"transit/+/state\" { capabilities = [\"update\"] }"}'
tenant_request sys/auth/approle '{"type": "approle"}'
tenant_request auth/approle/role/deployer '{"role_id": "deployer", "token_policies": "state"}'
tenant_request auth/approle/role/deployer/custom-secret-id '{"secret_id": "secret-for-tests"}'

new_certificates
cp "$KMS"/{ca.pem,client.pem,client.key} .
start_server services python3 "$SERVICES/server.py" @PORT@ "$KMS"
export SERVICES_URL=http://127.0.0.1:$PORT
# The emulator refuses to be a proxy, so a request for a vendor's host stops there.
export HTTPS_PROXY=$SERVICES_URL

EXAMPLES=$REPOSITORY/docs/key-services

# example NAME: prints the manual's block, with the emulator in place of each URL's host.
example() {
    local origin=$SERVICES_URL
    if grep -q tls_ca_file "$EXAMPLES/$1.hcl"; then origin=${origin/http/https}; fi
    case $1 in delinea | evervault) origin+=/$1 ;; esac
    sed -E "s,(url += \")https://[^/]*,\1$origin," "$EXAMPLES/$1.hcl"
}

# example_config NAME...: prints a configuration with these examples, which encrypts with the first.
example_config() {
    local name
    printf 'variable "%s" { sensitive = true }\n' secret private_key
    echo 'encryption {'
    for name; do example "$name"; done
    printf 'method "aes_gcm" "main" {\nkeys = key_provider.http_kms.%s\n}\nstate { method = method.aes_gcm.main }\n}\n' "$1"
}
