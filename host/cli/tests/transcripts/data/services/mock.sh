# shellcheck shell=bash
# Helpers for transcripts about remote services. Load support.sh first.

unset "${!ARM_@}" "${!AZURE_@}" "${!GOOGLE_@}" "${!ACTIONS_ID_@}" "${!IDENTITY_@}" "${!MSI_@}"
unset CLOUDSDK_CONFIG
export HOME=$PWD/home
mkdir -p "$HOME"

# self_signed CERTIFICATE KEY [OPENSSL_OPTION...]
self_signed() {
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test \
        -addext subjectAltName=DNS:localhost -out "$1" -keyout "$2" "${@:3}" 2>/dev/null
}

# start_mock: serves mock.py at $MOCK and $MOCK_TLS, with the certificate $MOCK_CA.
start_mock() {
    mkdir "$SERVERS/ca"
    export MOCK_CA=$SERVERS/ca/cert.pem
    self_signed "$MOCK_CA" "$SERVERS/key.pem"
    touch "$SERVERS/script"
    start_server mock python3 "$TRANSCRIPT_DATA/services/mock.py" @PORT@ "$SERVERS"
    export MOCK=http://127.0.0.1:$PORT MOCK_TLS=https://localhost:$PORT
    # A request for any other host ends at the mock, too.
    export HTTP_PROXY=$MOCK HTTPS_PROXY=$MOCK
}

# respond TEXT STATUS [BODY [HEADER]]: answers the next request that contains TEXT. Status 0
# hangs, and @ECHO@ is the request as a JSON string.
respond() { printf '%s\t%s\t%s\t%s\n' "$1" "$2" "${3:-}" "${4:-}" >>"$SERVERS/script"; }

# sent [REGEX]: prints the request lines, or the matches, of the last `new_key`.
sent() { grep -oE "${1:-^[A-Z]+ [^ ]+}" "$SERVERS/requests" | without_ports; }

without_ports() { sed -E 's/(127\.0\.0\.1|localhost):[0-9]+/\1:PORT/g'; }

# provider TYPE ATTRIBUTE...: writes keyhost.hcl.
provider() {
    PROVIDER=key_provider.$1.main
    cat >keyhost.hcl <<END
encryption {
  key_provider "$1" "main" {
$(printf '    %s\n' "${@:2}")
  }
  method "aes_gcm" "main" { keys = $PROVIDER }
  state { method = method.aes_gcm.main }
}
END
}

# new_key: prints keyhost's messages, and "ok" if it provides a key.
new_key() {
    : >"$SERVERS/requests"
    { keyhost provide "$PROVIDER" >/dev/null && echo ok; } 2>&1 | without_ports
    return "${PIPESTATUS[0]}"
}
