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
