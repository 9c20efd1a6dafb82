#!/usr/bin/env bash
# A module's external method. It "encrypts" by adding a prefix. Usage: method.sh encrypt|decrypt
# shellcheck source-path=SCRIPTDIR
. "${0%/*}/step.sh"

# "sealed" and "random" in base64. Neither has padding, so more base64 can follow.
sealed=c2VhbGVk garbage=cmFuZG9t

echo '{"magic":"OpenTofu-External-Encryption-Method","version":1}'
payload=$(sed -n 's/.*"payload": *"\([^"]*\)".*/\1/p')
reach "$1 in $CALL"
case $1:$payload in
encrypt:*)
    payload=$sealed$payload
    [[ -z $GARBLE && ! -e $run/garble ]] || payload=$garbage
    ;;
"decrypt:$sealed"*) payload=${payload:${#sealed}} ;;
"decrypt:$garbage") echo 'the payload is garbage' >&2 && exit 1 ;;
*) echo 'the payload belongs to another method' >&2 && exit 1 ;;
esac
echo "{\"payload\":\"$payload\"}"
