# shellcheck shell=bash
# exec-support.sh, a key service, and one key provider of each kind. The third-party ones use other
# names for their attributes and metadata than the bundled ones.

# shellcheck source=/dev/null
. "$(dirname "${BASH_SOURCE[0]}")/exec-support.sh"

export ACME=$SERVERS/acme HOME=$PWD/home
mkdir "$ACME" "$HOME"
start_server acme python3 "$TRANSCRIPT_DATA/acme/service.py" @PORT@ "$ACME"
ACME_HOST=127.0.0.1:$PORT

# provider KIND [KEY [TOKEN]]: prints a `key_provider` block. KEY is an expression that selects its
# key, and TOKEN is one for its credential.
provider() {
    local key=${2:-'"old"'} token=${3:-'"made-up-token"'}
    echo "key_provider \"$1\" \"main\" {"
    case $1 in
        pbkdf2) printf '%s\n' "passphrase = \"the passphrase of \${$key}\"" 'iterations = 200000' 'hash_function = "sha256"' ;;
        derivation) printf '%s\n' "phrase = \"the passphrase of \${$key}\"" 'rounds = 200000' ;;
        kms) printf '%s\n' "address = \"http://$ACME_HOST\"" "key_name = $key" "token = $token" ;;
        network) printf '%s\n' "endpoint = \"http://$ACME_HOST\"" "tenant = $key" "token = $token" ;;
        external) echo "command = [\"$TRANSCRIPT_DATA/acme/program.sh\", $key]" ;;
    esac
    echo '}'
}

# component KIND: copies the kind's component here, if it needs one, and prints its block.
component() {
    case $1 in
        derivation) cp "$GUESTS/faulty/acme_derivation.wasm" derivation.wasm ;;
        network) cp "$GUESTS/faulty/acme_network.wasm" network.wasm ;;
        kms) cp "$GUESTS/faulty/kms2_renamed_metadata.wasm" kms.wasm ;;
        *) return 0 ;;
    esac

    printf '%s\n' "component \"$1\" {" "path = \"$1.wasm\"" 'sha256 = ""'
    if [ "$1" = network ]; then
        printf '%s\n' 'grants {' 'secrets = true' 'choose_keys = true' "network = [\"$ACME_HOST\"]" '}'
    fi
    echo '}'
}

# encryption TYPE: prints an `encryption` block with the providers on standard input, which encrypts
# with that of TYPE.
encryption() {
    cat <<END
encryption {
$(cat)
method "aes_gcm" "main" { keys = key_provider.$1.main }
state { method = method.aes_gcm.main }
plan { method = method.aes_gcm.main }
}
END
}

# start KIND [KEY [TOKEN]]: enters a new module that a configuration encrypts with that
# provider. Both declare `var.env`, whose default is "dev".
start() {
    cd "$(mktemp -d "$HOME/module.XXXXXX")" || return
    new_module
    echo 'variable "env" { default = "dev" }' | tee variables.tf >keyhost.hcl
    {
        component "$1"
        provider "$@" | encryption "$1"
    } >>keyhost.hcl
    quietly keyhost pin
}

# start_team KIND [KEY [TOKEN]]: like `start`, but the provider and Alice are the members of a team
# key, and the module has a state.
start_team() {
    start "$@"
    edit "keys = key_provider.$1.main }" 'keys = key_provider.team.main }\nkey_provider "team" "main" { file = "keyhost.team" }'
    quietly keyhost team init "key_provider.$1.main" "$TRANSCRIPT_DATA/people/alice.pub"
    quietly apply
}

# edit OLD NEW: replaces text in the `encryption` block, and approves a KMS's new requests.
edit() {
    sed -i "/^encryption/,\$s|$1|$2|" keyhost.hcl
    [ ! -e kms.wasm ] || quietly keyhost pin
}

as_alice() { KEYHOST_AGE_IDENTITY=$(cat "$TRANSCRIPT_DATA/people/alice") "$@"; }

apply() { brief keyhost exec -- tofu apply "$@"; }

# planned FILE [OPTION...]: prints the secret in a fixture's plan. `tofu` opens only the plans of its
# own version.
planned() {
    keyhost state decrypt "$@" >plan.zip &&
        python3 -m zipfile --extract plan.zip plan &&
        grep -ao planned-secret plan/tfplan | uniq &&
        rm -r plan
}

# master_key [FILE]: prints the name of the master key that a state needs.
master_key() {
    python3 -Sc '
import base64, json, re, sys
entry = next(iter(json.load(sys.stdin)["meta"].values()))
print(re.search(r"(\w+):[0-9a-f]", base64.b64decode(entry).decode())[1])' <"${1:-terraform.tfstate}"
}
