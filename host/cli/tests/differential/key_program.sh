#!/bin/bash
# An external key provider. The argument names the master key of a new key, but a stored ticket names
# its own.
echo '{"magic":"OpenTofu-External-Key-Provider","version":1}'
read -r -d '' request

if [[ $request =~ ticket-[a-z]+-[0-9]+ ]]; then
    ticket=${BASH_REMATCH[0]}
else
    ticket=ticket-$1-$RANDOM$RANDOM
fi
digest=$(sha256sum <<<"$ticket")
key=${digest:0:42}A=

printf '{"keys":{"encryption_key":"%s","decryption_key":"%s"},' "$key" "$key"
printf '"meta":{"external_data":{"ticket":"%s"}}}\n' "$ticket"
