#!/usr/bin/env bash
# Becomes keyhost. A fault that is injected here lasts for the whole command.
# shellcheck source-path=SCRIPTDIR
. "${0%/*}/step.sh"

echo $$ >"$run/keyhost.pid"
tracer=()
reach start
exec "${tracer[@]}" "$@"
