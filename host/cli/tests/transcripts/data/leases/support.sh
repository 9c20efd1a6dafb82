# shellcheck shell=bash
# Helpers for lease-templates.md. Load them after ../../support.sh.

# shellcheck source=/dev/null
. "$(dirname "${BASH_SOURCE[0]}")/../../clock-support.sh"

LEASES=$TRANSCRIPT_DATA/leases
PROJECTS=$PWD

# start_servers: serves PostgreSQL roles that last an hour at database/creds/app, and a secret
# without a lease at plain/large. That one takes several reads of the response's stream.
# leased/other has a lease, but no password.
start_servers() {
    start_postgres || return
    export DATABASE=postgres://127.0.0.1:$PORT/postgres PSQL=${postgres_bin:?}/psql
    start_openbao
    quietly bao secrets enable database
    quietly bao write database/config/postgres plugin_name=postgresql-database-plugin \
        allowed_roles=app connection_url="$PG_CONN_STR"
    set_ttl 1h
    quietly bao secrets enable -path=plain kv
    quietly bao write plain/large username=a password=b padding="$(printf 'é%.0s' {1..40000})"
    quietly bao secrets enable -path=leased -options=leased_passthrough=true kv
    quietly bao write leased/other username=a ttl=1h
}

# set_ttl DURATION: sets the lifetime of new leases.
set_ttl() {
    quietly bao write database/roles/app db_name=postgres default_ttl="$1" \
        creation_statements="CREATE ROLE \"{{name}}\" LOGIN PASSWORD '{{password}}'"
}

# new_project LANGUAGE SOURCE: enters a new project, and replaces its source with the example.
new_project() {
    cd "$PROJECTS" && quietly keyhost new database --language "$1" --kind ephemeral-resource --directory "$1"
    cd "$1" && cp "$LEASES/${2##*/}" "$2" && cp "$LEASES/database.compliance.toml" .
    sed "s/127.0.0.1:8200/${BAO_ADDR#http://}/" "$LEASES/keyhost.hcl" >keyhost.hcl
}

# build [MAKE_ARGUMENT...]: builds and pins the component, and prints the checks that do not pass.
build() {
    quietly make "$@" || return
    make "$@" test REPORT=--time-limit=30m GRANTS=secrets MOCK="$BAO_ADDR" 2>&1 | grep -E '^(FAILED|WARNING|error|make)|components passed'
    quietly keyhost pin
}

# with_lease COMMAND...: runs the command with the leased credentials.
with_lease() {
    keyhost exec ephemeral_resource.database.app --env PGUSER=username --env PGPASSWORD=password -- "$@"
}

# is_renewed: whether the only lease has been renewed.
is_renewed() {
    local id
    id=$(bao_request 'sys/leases/lookup/database/creds/app?list=true' | sed -E 's/.*"keys":\["([^"]*)"\].*/\1/')
    bao_request sys/leases/lookup --data "{\"lease_id\": \"database/creds/app/$id\"}" | grep '"last_renewal":"'
}

# log_in_after_renewal: fails on any warning. The examples are renewed after a quarter of their
# lifetime, hence the doubled TTL.
log_in_after_renewal() {
    set_ttl "$((2 * TTL))s"
    export -f eventually is_renewed bao_request
    # shellcheck disable=SC2016
    with_lease bash -c 'eventually is_renewed && "$PSQL" -XAtc "SELECT '\''logged in'\''" "$DATABASE"' 2>"$SERVERS/warnings"
    ! grep . "$SERVERS/warnings"
}

# use_lease: waits for a renewal, logs in, and then counts the roles that are left.
use_lease() {
    with_short_ttl log_in_after_renewal
    set_ttl 1h
    pg_query <<<"SELECT count(*) || ' roles left' FROM pg_roles WHERE rolname LIKE 'v-%'"
}

# fail_with SED_SCRIPT: opens the resource with an edited configuration.
fail_with() {
    sed "$1" keyhost.hcl >edited.hcl
    KEYHOST_CONFIG=edited.hcl with_lease echo opened 2>&1 | sed "/^help:/d; s/${BAO_ADDR#http://}/BAO/g"
    return "${PIPESTATUS[0]}"
}

# clock_and_nonce: the transcript makes `check` report the time and a nonce for the address "probe".
# A component without HTTP would get 1970 and fixed bytes there.
clock_and_nonce() {
    local start time nonce other
    start=$(date +%s)
    read -r time nonce < <(probe)
    read -r _ other < <(probe)
    [ "$time" -ge "$start" ] && [ "$time" -le "$(date +%s)" ] && echo "the clock is real"
    [ "$nonce" != "$other" ] && echo "the nonces differ"
}

probe() { fail_with 's/address *=.*/address = "probe"/' | sed -n 's/.*probed //p'; }

# failures: prints the errors for a wrong token, a secret without a lease, a lease without a password
# and an ungranted host. It also counts the leases that the third failure leaves behind.
failures() {
    fail_with 's/var.token/"not-a-token-of-this-server"/'
    echo "status $?"
    fail_with 's|database/creds/app|plain/large|'
    echo "status $?"
    fail_with 's|database/creds/app|leased/other|'
    echo "status $?"
    echo "$(bao list sys/leases/lookup/leased/other 2>/dev/null | tail -n +3 | wc -l) leases left"
    fail_with 's/network = .*/network = ["bao.invalid"]/'
    echo "status $?"
}
