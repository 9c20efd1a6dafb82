# shellcheck shell=bash
# Starts the KMS emulator at $KMS_URL, with its files in $KMS. Load ../../support.sh first.

KMS=$SERVERS/kms
TOKEN=5f0c9a1e-7b3d-4c62-9e84-d21a6b70f3c5
mkdir "$KMS"
echo "$TOKEN" >"$KMS/token"
cp "$TRANSCRIPT_DATA/plain.tfstate" .
unset "${!GOOGLE_@}" "${!ARM_@}" "${!AZURE_@}" "${!SCW_@}" {http,https,no}_proxy {HTTP,HTTPS,NO}_PROXY
start_server kms python3 "$TRANSCRIPT_DATA/kms/emulator.py" @PORT@ "$KMS"
export KMS_URL=http://127.0.0.1:$PORT GCE_METADATA_HOST=127.0.0.1:$PORT

# Writes a CA, and the server's and a client's certificate.
new_certificates() {
    local new=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes) name
    "${new[@]}" -subj /CN=ca -keyout "$KMS/ca.key" -out "$KMS/ca.pem" 2>/dev/null
    for name in server client; do
        "${new[@]}" -subj "/CN=$name" -keyout "$KMS/$name.key" -out "$KMS/$name.pem" \
            -CA "$KMS/ca.pem" -CAkey "$KMS/ca.key" -addext basicConstraints=CA:false \
            -addext subjectAltName=IP:127.0.0.1,DNS:kv1.vault.test 2>/dev/null
    done
}

# encryption TYPE ATTRIBUTE...: prints an encryption block. Single quotes become double quotes.
encryption() {
    tr "'" '"' <<END
encryption {
  key_provider "$1" "main" {
$(printf '    %s\n' "${@:2}")
  }
  method "aes_gcm" "main" { keys = key_provider.$1.main }
  state { method = method.aes_gcm.main }
  plan { method = method.aes_gcm.main }
}
END
}

# Prints how many requests of each kind arrived since the last call.
requests() {
    touch "$KMS/requests"
    sort "$KMS/requests" | uniq -c | sed 's/^ *//'
    rm "$KMS/requests"
}

round_trip() { keyhost state encrypt plain.tfstate | keyhost state decrypt - | cmp - plain.tfstate; }
