# shellcheck shell=bash
# A helper for the few transcripts in which something must happen before a real expiry. Load it
# after support.sh.

# with_short_ttl COMMAND...: runs the command with TTL set to a few seconds. A stalled machine can
# miss any short deadline, so a failure repeats the command with a longer TTL. Prints the output of
# the last attempt.
with_short_ttl() {
    local -x TTL
    for TTL in 6 20 60; do
        "$@" >"$SERVERS/attempt" 2>&1 && break
    done
    cat "$SERVERS/attempt"
}
