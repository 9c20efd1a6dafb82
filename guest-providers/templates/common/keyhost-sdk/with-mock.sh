#!/bin/sh
# Starts the command in MOCK_SERVER, runs a command with `--mock URL` appended, and stops the server.
# The server prints its URL once it listens, so it can take any free port.
#
# Usage: with-mock.sh COMMAND [ARGUMENT...]
set -u

output=$(mktemp) || exit
sh -c "exec $MOCK_SERVER" >"$output" &
server=$!
trap 'kill $server 2>/dev/null; rm -f "$output"' EXIT
trap 'exit 130' HUP INT TERM

# In tenths of a second.
patience=600
until read -r url <"$output"; do
    patience=$((patience - 1))
    if [ $patience = 0 ] || ! kill -0 $server 2>/dev/null; then
        echo "error: the mock server did not print its URL" >&2
        echo "help: check that '$MOCK_SERVER' runs, and prints a line such as http://127.0.0.1:8300" >&2
        exit 1
    fi
    sleep 0.1
done

# The URL is of no use once the server stops, so keyhost's `rerun:` lines start with this instead.
quoted=$(printf '%s\n' "$MOCK_SERVER" | sed "s/'/'\\\\''/g")
_KEYHOST_MOCK_WRAPPER="env MOCK_SERVER='$quoted' sh keyhost-sdk/with-mock.sh" "$@" --mock "$url"
