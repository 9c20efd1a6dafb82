#!/bin/bash
# An `external` key provider that finds the master key from its metadata, as service.py does.
#
# Usage: program.sh TENANT [FIELDS]
# FIELDS is more JSON for the metadata, in which KEY stands for the key. If $ACME_ROLE is "reader",
# the program only decrypts.
echo '{"magic":"OpenTofu-External-Key-Provider","version":1}'
read -r request

if [[ $request =~ \"ticket\":\"([^\"]*) ]]; then
    ticket=${BASH_REMATCH[1]}
elif [ "${ACME_ROLE-}" = reader ]; then
    exit 1
else
    ticket=$1:$RANDOM$RANDOM
fi
[ ! -e "$ACME/${ticket%:*}.disabled" ] || exit 1

key=$(sha256sum <<<"$ticket" | head -c 32 | base64)
cat <<END
{
  "keys": {"encryption_key": "$key", "decryption_key": "$key"},
  "meta": {"external_data": {"version": 1, "ticket": "$ticket"${2:+, ${2/KEY/$key}}}}
}
END
