# shellcheck shell=bash
# Servers whose contents outlive a test run. Load transcripts/support.sh first.

# Starts moto with one KMS key whose ID and key material never change.
start_fixed_kms() {
    start_moto python3 -c '
from moto import server
from moto.kms import models
models.generate_key_id = lambda multi_region: "11111111-2222-3333-4444-555555555555"
models.generate_master_key = lambda: bytes(range(32))
server.main()'
    new_kms_key >/dev/null
}

# Serves the KMS emulator as https://kv1.vault.test, so that configurations and grants have no port.
# The emulator is its own proxy, and derives each key from the key's name.
start_fixed_emulator() {
    pushd "$SERVERS" >/dev/null || return
    # shellcheck source=/dev/null
    . "$TRANSCRIPT_DATA/kms/support.sh"
    popd >/dev/null || return
    new_certificates
    export TOKEN=fixture-token-for-the-kms-emulator
    echo "$TOKEN" >"$KMS/token"
    export PATH=$TRANSCRIPT_DATA/kms:$PATH HTTPS_PROXY=$KMS_URL SSL_CERT_FILE=$KMS/ca.pem
}

# Serves Exoscale and Oracle at $SERVICES_URL, and exports their credentials. The emulator derives each
# AES key from the key's name. It refuses to be a proxy, so a request for a vendor's host stops there.
start_fixed_services() {
    local services=$TRANSCRIPT_DATA/kms/services directory=$SERVERS/services
    mkdir "$directory"
    start_server services python3 -B "$services/server.py" @PORT@ "$directory"
    export SERVICES_URL=http://127.0.0.1:$PORT HTTPS_PROXY=http://127.0.0.1:$PORT

    unset "${!EXOSCALE_@}" "${!OCI_@}"
    export EXOSCALE_API_KEY=deployer EXOSCALE_API_SECRET=secret-for-tests OCI_CONFIG_FILE=$directory/oracle
    python3 -B "$services/account.py" >"$directory/oracle.pem"
    cat >"$OCI_CONFIG_FILE" <<END
[DEFAULT]
tenancy=ocid1.tenancy.oc1..aaaaaaaatenancy
user=ocid1.user.oc1..aaaaaaaauser
fingerprint=3e:6b:53:95:ba:7e:25:4a:6f:df:0b:8f:c5:e1:ea:48
key_file=$directory/oracle.pem
END
}

# Prints one line per Redis key: its name and its value in base64.
dump_redis() {
    redis-cli -u "$REDIS_URL" --scan | sort | while read -r name; do
        echo "$name $(redis-cli -u "$REDIS_URL" --raw -D '' get "$name" | base64 | tr -d '\n')"
    done
}

# Loads the output of dump_redis from standard input.
restore_redis() {
    while read -r name value; do
        base64 --decode <<<"$value" | redis-cli -u "$REDIS_URL" -x set "$name" >/dev/null
    done
}
