# shellcheck shell=bash
# Helpers for transcripts that run real programs. Load them with:
#
#     $ . "$TESTDIR/support.sh"
#
# Servers listen on a free loopback port and stop when the transcript ends.

REPOSITORY=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../../.." && pwd)
SERVERS=$(mktemp -d)
server_pids=()
trap '[ ${#server_pids[@]} = 0 ] || kill "${server_pids[@]}" 2>/dev/null; rm -rf "$SERVERS"' EXIT

# Ignore the developer's settings and credentials, and never contact a vendor.
unset "${!TF_@}" "${!TG_@}" "${!AWS_@}" "${!BAO_@}" "${!VAULT_@}" "${!SOPS_@}"
export TF_CLI_CONFIG_FILE=/dev/null AWS_CONFIG_FILE=/dev/null AWS_SHARED_CREDENTIALS_FILE=/dev/null
export CHECKPOINT_DISABLE=1 AWS_EC2_METADATA_DISABLED=true SOPS_DISABLE_VERSION_CHECK=1
export TF_INPUT=0 TF_CLI_ARGS=-no-color TF_CLI_ARGS_apply=-auto-approve
export TG_TF_PATH=tofu TG_NON_INTERACTIVE=true TG_NO_COLOR=true

# new_module [DIRECTORY]: writes a module that needs no provider download. Its output `secret`
# is "swordfish"; `-var secret=...` changes the state.
new_module() {
    mkdir -p "${1:-.}"
    cat >"${1:-.}/main.tf" <<'END'
variable "secret" {
  default = "swordfish"
}
resource "terraform_data" "example" {
  input = var.secret
}
output "secret" {
  value = terraform_data.example.output
}
END
}

# brief COMMAND...: prints the command's stderr, then only tofu's summary lines from its stdout.
brief() {
    local output status=0
    output=$("$@") || status=$?
    grep -oE '^(Apply|Destroy) complete!' <<<"$output" ||
        grep -oE '^(No changes\.|Plan: .*)' <<<"$output" || true
    return $status
}

# unwrap: joins its input into one line, because tofu wraps its diagnostics.
unwrap() { tr -s ' \n' ' '; }

# start_server NAME COMMAND...: replaces @PORT@ in the arguments, waits until the server accepts
# connections, and sets PORT. The server's log is $SERVERS/NAME.log.
start_server() {
    local log=$SERVERS/$1.log pid
    shift
    # Another process can take the port before the server binds it.
    for _ in 1 2 3; do
        PORT=$(python3 -Sc 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
        "${@//@PORT@/$PORT}" </dev/null >"$log" 2>&1 &
        pid=$!
        disown
        eventually is_listening_or_gone "$pid"
        if kill -0 "$pid" 2>/dev/null; then
            server_pids+=("$pid")
            return
        fi
    done
    cat "$log" >&2
    return 1
}

is_listening_or_gone() { (: <>"/dev/tcp/127.0.0.1/$PORT") || ! kill -0 "$1"; }

# eventually COMMAND...: retries the command quietly, for up to two minutes.
eventually() {
    local deadline=$((SECONDS + 120))
    until "$@" >/dev/null 2>&1; do
        [ $SECONDS -lt $deadline ] || { echo "timed out waiting for: $*" >&2; return 1; }
        sleep 0.1
    done
}

# start_http_backend: the state NAME is the file $STATES/NAME, and its lock is $STATES/NAME.lock.
# Writes fail while $STATES/NAME.readonly exists.
start_http_backend() {
    STATES=$SERVERS/states
    mkdir -p "$STATES"
    start_server http python3 "$REPOSITORY/host/test-support/http_backend.py" @PORT@ "$STATES"
    HTTP_BACKEND=http://127.0.0.1:$PORT
}

# http_backend NAME: prints a backend block.
http_backend() {
    cat <<END
terraform {
  backend "http" {
    address        = "$HTTP_BACKEND/$1"
    lock_address   = "$HTTP_BACKEND/$1"
    unlock_address = "$HTTP_BACKEND/$1"
  }
}
END
}

# start_moto [COMMAND...]: serves AWS with the bucket `states`, and exports the AWS_* variables.
start_moto() {
    start_server moto "${@:-moto_server}" --host 127.0.0.1 --port @PORT@
    export AWS_ENDPOINT_URL=http://127.0.0.1:$PORT AWS_REGION=us-east-1
    export AWS_ACCESS_KEY_ID=testing AWS_SECRET_ACCESS_KEY=testing
    aws_request s3 states --request PUT >/dev/null
}

aws_request() {
    curl --fail --silent --show-error --aws-sigv4 "aws:amz:$AWS_REGION:$1" \
        --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" "${@:3}" "$AWS_ENDPOINT_URL/$2"
}

# s3_object KEY: prints an object in the bucket.
s3_object() { aws_request s3 "states/$1"; }

# new_kms_key: creates a KMS key and prints its ID.
new_kms_key() {
    aws_request kms '' --header 'X-Amz-Target: TrentService.CreateKey' \
        --header 'Content-Type: application/x-amz-json-1.1' --data '{}' |
        sed -E 's/.*"KeyId": *"([^"]*)".*/\1/'
}

# s3_backend KEY: prints a backend block.
s3_backend() {
    cat <<END
terraform {
  backend "s3" {
    bucket         = "states"
    key            = "$1"
    use_lockfile   = true
    use_path_style = true
  }
}
END
}

# start_openbao, start_vault: serve the transit key `tofu`, and export the address and the root
# token as BAO_* and VAULT_* variables.
start_openbao() { start_transit bao; }
start_vault() { start_transit vault; }

start_transit() {
    export BAO_TOKEN=root-token-for-tests VAULT_TOKEN=root-token-for-tests
    start_server "$1" "$1" server -dev -dev-no-store-token -dev-root-token-id="$BAO_TOKEN" \
        -dev-listen-address=127.0.0.1:@PORT@
    export BAO_ADDR=http://127.0.0.1:$PORT VAULT_ADDR=http://127.0.0.1:$PORT
    # The server listens before it is unsealed.
    eventually bao_request sys/mounts/transit --data '{"type":"transit"}'
    bao_request transit/keys/tofu --data '{}' >/dev/null
}

# bao_request PATH [CURL_OPTION...]
bao_request() {
    curl --fail --silent --show-error --header "X-Vault-Token: $BAO_TOKEN" "${@:2}" "$BAO_ADDR/v1/$1"
}

# start_redis: exports REDIS_URL.
start_redis() {
    start_server redis redis-server --bind 127.0.0.1 --port @PORT@ --save '' --dir "$SERVERS"
    export REDIS_URL=redis://127.0.0.1:$PORT
}
