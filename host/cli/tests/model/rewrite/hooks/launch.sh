#!/usr/bin/env bash
# Runs a keyhost command in its own process group, and records its exit status.
# shellcheck source-path=SCRIPTDIR
. "${0%/*}/step.sh"

state=$root/backend/state
[[ $step != 'server write' ]] || : >"$state.pause"

set -m
KEYHOST_TOFU=$hooks/tofu.sh "$hooks/start.sh" "$@" &
keyhost=$!
set +m

if [[ -e $state.pause ]]; then
    while [[ ! -e $state.paused ]] && kill -0 $keyhost 2>/dev/null; do sleep 0.02; done
    [[ ! -e $state.paused ]] || inject
    rm "$state.pause"
fi
wait $keyhost
echo $? >"$run/status"
