# shellcheck shell=bash
# Sourced by each hook. Records the steps of a command, and injects the planned fault at one of them.

hooks=${BASH_SOURCE[0]%/*}
root=${hooks%/*}
run=$root/run

# The plan is to run the command `fault` when `step` is reached for the `number`th time.
step='' number='' fault=()
# shellcheck source=/dev/null
. "$run/plan"

# is_due STEP: records a step, and succeeds if the fault belongs to it.
is_due() {
    [[ ! -e $run/injected ]] || return 1
    echo "$1" >>"$run/steps"
    [[ $1 == "$step" && $(grep -cxF -- "$1" "$run/steps") == "$number" ]]
}

inject() {
    : >"$run/injected"
    "${fault[@]}"
}

reach() {
    if is_due "$1"; then inject; fi
}

# The faults follow. `fault.rs` describes them.

fail() {
    echo 'Error: injected failure' >&2
    exit 1
}

signal() {
    case $2 in
    Keyhost) kill -s "$1" "$(<"$run/keyhost.pid")" ;;
    Group) kill -s "$1" -- "-$(<"$run/keyhost.pid")" ;;
    Tofu) kill -s "$1" "$(<"$run/tofu.pid")" ;;
    Child) kill -s "$1" $$ ;;
    esac
}

limit_files() {
    # A full disk causes an error, not a signal.
    trap '' XFSZ
    ulimit -f "$1"
}

refuse_writes() { : >"$root/backend/state.readonly"; }
remove_method() { mv "$hooks/method.sh" "$run/"; }
garble_once() { export GARBLE=1; }
garble_always() { : >"$run/garble"; }

# Without -f, strace leaves tofu alone, and counts the calls of the main thread only.
# shellcheck disable=SC2034 # start.sh uses it
trace() { tracer=(strace -qq -o "$run/strace" "$@"); }
