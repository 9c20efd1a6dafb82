# shellcheck shell=bash
# Helpers for transcripts that run real programs. Load them with:
#
#     $ . "$TESTDIR/../support.sh"
#
# Servers listen on a free loopback port and stop when the transcript ends. The output filters are
# in message-support.sh.

REPOSITORY=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../../.." && pwd)
# shellcheck disable=SC2034 # The other helper files use it.
TRANSCRIPT_DATA=$REPOSITORY/host/cli/tests/transcripts/data
SERVERS=$(mktemp -d)
server_pids=()
postgres_directory=
trap 'stop_postgres; [ ${#server_pids[@]} = 0 ] || kill "${server_pids[@]}" 2>/dev/null; rm -rf "$SERVERS"' EXIT

# Ignore the developer's settings and credentials, and never contact a vendor.
unset "${!TF_@}" "${!TG_@}" "${!AWS_@}" "${!BAO_@}" "${!VAULT_@}" "${!SOPS_@}" "${!PG@}" "${!CONSUL_@}"
unset {HTTP,HTTPS,ALL,NO}_PROXY {http,https,all,no}_proxy
export TF_CLI_CONFIG_FILE=/dev/null AWS_CONFIG_FILE=/dev/null AWS_SHARED_CREDENTIALS_FILE=/dev/null
export CHECKPOINT_DISABLE=1 AWS_EC2_METADATA_DISABLED=true SOPS_DISABLE_VERSION_CHECK=1
export TF_INPUT=0 TF_CLI_ARGS=-no-color TF_CLI_ARGS_apply=-auto-approve
export TG_TF_PATH=tofu TG_NON_INTERACTIVE=true TG_NO_COLOR=true
# A short run of tofu otherwise spends a quarter of its time collecting garbage.
export GOGC=400

# shellcheck source=/dev/null
. "$REPOSITORY/host/cli/tests/transcripts/message-support.sh"

# inside DIRECTORY COMMAND...: runs a command in another directory.
inside() { (cd "$1" && "${@:2}"); }

# with_older COMMAND...: runs a command with the older releases of tofu and Terragrunt that
# install_tools.py names.
with_older() { PATH=$TOOLS/older:$PATH "$@"; }

# needs_tofu VERSION: skips the whole transcript if `tofu` is older, and says why.
needs_tofu() {
    local found
    found=$(tofu version | sed -n '1s/^OpenTofu v//p')
    if ! printf '%s\n' "$1" "${found:?}" | sort --version-sort --check=quiet; then
        echo "SKIPPED: $TESTFILE needs OpenTofu $1, and this is $found" >>"$SKIPS_LOG"
        exit 80
    fi
}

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

# add_guard DIRECTORY...: writes the guard of each module, and nothing else.
add_guard() {
    local module
    for module; do keyhost init --print guard >"$module/keyhost_override.tf"; done
}

# cheapen [FILE]: selects the cheapest accepted settings in each `pbkdf2` block, which must have
# the defaults. It edits the file, or else filters its input.
cheapen() {
    sed -E ${1:+-i "$1"} -e '/key_provider "pbkdf2"/{s/\{ (.*) \}$/{\n\1\n}/; s/\{/{\nhash_function = "sha256"\niterations = 200000/}'
}

# quick_init [ARGUMENT...]: runs `keyhost init`, and selects the cheapest PBKDF2. The check of the
# passphrase would keep the full cost, so it is deleted.
quick_init() { keyhost init "$@" >/dev/null && cheapen keyhost.hcl && rm -f keyhost.check; }

# use_random_provider: makes the real hashicorp/random the only provider that `tofu init` can install.
use_random_provider() {
    local program platform version package
    program=$(realpath "$(command -v terraform-provider-random)") || return
    platform=$(uname -sm | tr 'A-Z ' a-z_ | sed 's/x86_64/amd64/; s/aarch64/arm64/')
    # Only the file name reveals the version, and a program from PATH may not have one.
    version=$(grep -oE '[0-9]+\.[0-9]+\.[0-9]+' <<<"${program##*/}") || version=3.0.0
    for package in "$SERVERS"/providers/registry.{opentofu.org,terraform.io}/hashicorp/random/"$version/$platform"; do
        mkdir -p "$package"
        ln -sf "$program" "$package"
    done
    export TF_CLI_CONFIG_FILE=$SERVERS/providers.tfrc
    cat >"$TF_CLI_CONFIG_FILE" <<END
provider_installation {
  filesystem_mirror { path = "$SERVERS/providers" }
}
END
}

# random_module: prints a module whose sensitive output `secret` is a random password of letters
# and digits; `-var length=...` replaces it.
random_module() {
    cat <<'END'
terraform {
  required_providers {
    random = { source = "hashicorp/random" }
  }
}
variable "length" {
  default = 24
}
resource "random_password" "example" {
  length  = var.length
  special = false
}
output "secret" {
  value     = random_password.example.result
  sensitive = true
}
END
}

# start_server NAME COMMAND...: replaces @PORT@ in the arguments, waits until the server accepts
# connections, and sets PORT. The server's log is $SERVERS/NAME.log.
start_server() {
    local log=$SERVERS/$1.log pid
    shift
    # Another process can take the port before the server binds it.
    for _ in 1 2 3; do
        PORT=$(free_port)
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

free_port() { python3 -Sc 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])'; }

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
    # OpenTofu's aws_kms ignores the general variable for STS.
    export AWS_ENDPOINT_URL{,_IAM,_KMS,_STS}=http://127.0.0.1:"$PORT" AWS_REGION=us-east-1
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

# new_kms_alias: creates a KMS key with the name alias/tofu.
new_kms_alias() {
    aws_request kms '' --header 'X-Amz-Target: TrentService.CreateAlias' \
        --header 'Content-Type: application/x-amz-json-1.1' \
        --data "{\"AliasName\": \"alias/tofu\", \"TargetKeyId\": \"$(new_kms_key)\"}" >/dev/null
}

# role_access_key ARN: prints an access key ID for a role, which may be in another account.
role_access_key() {
    aws_request sts '' --data "Action=AssumeRole&RoleSessionName=job&RoleArn=$1" |
        sed -n 's/.*<AccessKeyId>\([^<]*\).*/\1/p'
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

# start_postgres: exports PG_CONN_STR, which the `pg` backend reads.
start_postgres() {
    local initdb password
    initdb=$(command -v initdb || printf '%s\n' /usr/lib/postgresql/*/bin/initdb | tail -n 1)
    postgres_bin=$(dirname "$(realpath "$initdb")")
    # Not in $SERVERS, whose parent directories may be closed to other users.
    postgres_directory=$(mktemp -d /tmp/keyhost-postgres.XXXXXX)
    # A superuser can run programs, so other local users must not be able to log in.
    password=$(openssl rand -hex 16 | tee "$postgres_directory/password")
    [ $EUID != 0 ] || chown -R nobody "$postgres_directory"
    (exec_postgres initdb --username=tofu --pwfile=password --auth=scram-sha-256 --no-locale \
        --encoding=UTF8 --no-sync >/dev/null) || return
    start_server postgres exec_postgres postgres -h 127.0.0.1 -p @PORT@ -k '' -c fsync=off || return
    export PG_CONN_STR="postgres://tofu:$password@127.0.0.1:$PORT/postgres?sslmode=disable"
    # The server listens before it accepts logins.
    eventually pg_query <<<''
}

# exec_postgres PROGRAM ARGUMENT...: replaces the shell with a server program. These refuse root.
exec_postgres() {
    local command=("$postgres_bin/$1" -D data "${@:2}")
    [ $EUID != 0 ] || command=(setpriv --reuid=nobody --regid="$(id -g nobody)" --clear-groups "${command[@]}")
    cd "$postgres_directory" && exec "${command[@]}"
}

# Waits for the server, which would otherwise write files while they are being removed.
stop_postgres() {
    [ -n "$postgres_directory" ] || return 0
    (exec_postgres pg_ctl stop --mode=immediate) >/dev/null 2>&1 || true
    rm -rf "$postgres_directory"
    postgres_directory=
}

# pg_query [PSQL_OPTION...]: runs the SQL on standard input, and prints only the values.
pg_query() {
    "$postgres_bin/psql" --no-psqlrc --quiet --no-align --tuples-only --set=ON_ERROR_STOP=1 \
        --dbname="$PG_CONN_STR" "$@"
}

# pg_state SCHEMA [WORKSPACE]: prints a stored state, and fails if there is none.
pg_state() {
    pg_query --set=schema="$1" --set=workspace="${2:-default}" \
        <<<"SELECT data FROM :\"schema\".states WHERE name = :'workspace'" | grep .
}

# pg_backend SCHEMA: prints a backend block.
pg_backend() {
    cat <<END
terraform {
  backend "pg" {
    schema_name = "$1"
  }
}
END
}

# start_consul: exports CONSUL_HTTP_ADDR, which the `consul` backend reads.
start_consul() {
    start_server consul exec_consul @PORT@ || return
    export CONSUL_HTTP_ADDR=127.0.0.1:$PORT
    # A lock needs a session, which needs a leader and the node's health check.
    eventually consul_request session/create --request PUT
}

# exec_consul PORT: the agent needs two more ports, which are chosen again for each attempt.
exec_consul() {
    exec consul agent -dev -node=test -bind=127.0.0.1 -client=127.0.0.1 -http-port="$1" \
        -server-port="$(free_port)" -serf-lan-port="$(free_port)" -serf-wan-port=-1 -dns-port=-1 -grpc-port=-1 \
        -hcl='disable_update_check = true' -hcl='connect { enabled = false }'
}

# consul_request PATH [CURL_OPTION...]
consul_request() { curl --fail --silent --show-error "${@:2}" "http://$CONSUL_HTTP_ADDR/v1/$1"; }

# consul_state PATH [WORKSPACE]: prints a stored state, and fails if there is none.
consul_state() {
    local key=$1
    [ "${2:-default}" = default ] || key+=-env:$2
    consul_request "kv/$key?raw"
}

# consul_backend PATH: prints a backend block.
consul_backend() {
    cat <<END
terraform {
  backend "consul" {
    path = "$1"
  }
}
END
}
