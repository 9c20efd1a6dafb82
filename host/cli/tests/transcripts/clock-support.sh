# shellcheck shell=bash
# A helper for the few transcripts in which something must happen before a real expiry. Load it
# after support.sh.

# with_short_ttl COMMAND...: runs the command with TTL set to a few seconds. If it fails, and the
# machine stalled meanwhile, repeats it with a longer TTL. Prints the output of the last attempt.
with_short_ttl() {
    local -x TTL
    local watcher attempt_status
    for TTL in 6 20 60; do
        touch "$SERVERS/watching"
        stalls_while "$SERVERS/watching" &
        watcher=$!
        "$@" >"$SERVERS/attempt" 2>&1
        attempt_status=$?
        rm "$SERVERS/watching"
        if ! wait $watcher || [ $attempt_status = 0 ]; then break; fi
    done
    cat "$SERVERS/attempt"
}

# stalls_while FILE: does 0.1 seconds of work every second, while the file exists. Succeeds if that
# is ever delayed by a twelfth of TTL. It does not run keyhost, so a slow keyhost earns no retry.
stalls_while() {
    exec python3 -Sc '
import os, sys, time
while os.path.exists(sys.argv[1]):
    start, cpu = time.monotonic(), time.process_time()
    while time.process_time() < cpu + 0.1:
        pass
    time.sleep(0.9)
    if time.monotonic() - start > 1 + int(os.environ["TTL"]) / 12:
        sys.exit(0)
sys.exit(1)' "$1"
}
