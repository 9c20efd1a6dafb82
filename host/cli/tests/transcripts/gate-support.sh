# shellcheck shell=bash
# advice-support.sh, and helpers that run one `tofu` command in each of the ways to start it.

# shellcheck source=/dev/null
. "$(dirname "${BASH_SOURCE[0]}")/advice-support.sh"

mkdir "$TOP/shim" "$TOP/fixtures"
ln -s "$(command -v keyhost)" "$TOP/shim/tofu"

# save_settings: generates each entry's encryption settings from the present configuration.
save_settings() {
    keyhost init --print hcl >.git/block
    keyhost init --print env >.git/exported
    # shellcheck disable=SC2016 # The inner shell expands the names.
    keyhost exec -- bash -c 'declare -p TF_ENCRYPTION "${!KEYHOST_@}"' >.git/stopped
}

# save_fixture NAME, fixture NAME: copy the repository, and bring it back. The settings have its
# absolute path, so all fixtures take turns in one directory.
save_fixture() { save_settings && cp -a "$TOP/repository" "$TOP/fixtures/$1"; }
fixture() {
    cd "$TOP" && rm -rf repository && cp -a "fixtures/$1" repository && cd repository || return
}

# via ENTRY COMMAND...: runs a command that starts tofu.
via() (
    case $1 in
    exec) keyhost exec -- "${@:2}" ;;
    shim) PATH=$TOP/shim:$PATH "${@:2}" ;;
    exported) TF_ENCRYPTION=$(cat .git/exported) "${@:2}" ;;
    stopped)
        # shellcheck source=/dev/null
        . .git/stopped
        "${@:2}"
        ;;
    block | served)
        cp .git/block encryption.tf
        trap 'rm encryption.tf' EXIT
        [ "$1" = block ] || set -- served keyhost exec -- env -u TF_ENCRYPTION "${@:2}"
        "${@:2}"
        ;;
    esac
)

stored_data() { find . \( -name '*.tfstate*' -o -name saved \) -size +0 -exec cksum {} + | sort; }

# refused TEXT COMMAND...: prints the entries under which the command fails with TEXT, links to a
# rule, and changes no state or plan. Any other entry's output is printed in full. $ONLY selects
# entries, and $BEFORE is a command that runs before each.
refused() {
    local entry before refusing=()
    for entry in ${ONLY:-exec shim block served exported stopped}; do
        ${BEFORE:-true}
        before=$(stored_data)
        if via "$entry" "${@:2}" &>"$MESSAGE" || [ "$before" != "$(stored_data)" ] ||
            [[ $(unwrap <"$MESSAGE") != *"$1"*"note: see docs/reference/rules.md#"* ]]; then
            sed "s/^/$entry: /" "$MESSAGE"
        else
            refusing+=("$entry")
        fi
    done
    echo "${refusing[*]}"
}

# refused_for_files TEXT: like `refused`, for the commands of `keyhost state` that replace the module's
# state: `rotate`, and `encrypt` with other contents. $ONLY selects them, and $FILE another file.
refused_for_files() {
    local command before refusing=() file=${FILE:-terraform.tfstate}
    for command in ${ONLY:-rotate encrypt}; do
        local arguments=("$file")
        [ "$command" = rotate ] || arguments=(- --output "$file")
        before=$(stored_data)
        if plain_state | keyhost state "$command" "${arguments[@]}" &>"$MESSAGE" ||
            [ "$before" != "$(stored_data)" ] ||
            [[ $(unwrap <"$MESSAGE") != *"$1"*"note: see docs/reference/rules.md#"* ]]; then
            sed "s/^/$command: /" "$MESSAGE"
        else
            refusing+=("$command")
        fi
    done
    echo "${refusing[*]}"
}

# use_methods PRIMARY [FALLBACK]: selects the methods of `state` and `plan` in a file from `team_config`.
use_methods() {
    local body="method = method.$1${2:+\\nfallback { method = method.$2 \}}"
    sed -i -E "s/^  (state|plan) \{.*/\1 {\n$body\n}/" keyhost.hcl
    echo 'method "unencrypted" "plain" {}' | add_block
}

# use_recipients FILE: writes a configuration with `age` recipients. FILE is an HCL expression.
use_recipients() {
    team_config "$1"
    sed -i 's/"team"/"age"/; s/\.team\./.age./; s/{ file/{ recipients_file/' keyhost.hcl
}
