#!/usr/bin/env bash
# Stands in for the keyhost process that tofu starts to get a key or to decrypt.
# shellcheck source-path=SCRIPTDIR
. "${0%/*}/step.sh"

reach "callback in $CALL"
exec "$root/bin/keyhost" "$@"
