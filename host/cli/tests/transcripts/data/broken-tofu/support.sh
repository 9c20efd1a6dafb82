# shellcheck shell=bash
# A `tofu` that fails silently when `keyhost rekey` rewrites a state. Load ../../support.sh first.

# An empty mirror, so that `tofu` cannot download a provider.
mkdir "$SERVERS/providers"
export TF_CLI_CONFIG_FILE=$SERVERS/providers.tfrc
cat >"$TF_CLI_CONFIG_FILE" <<END
provider_installation {
  filesystem_mirror { path = "$SERVERS/providers" }
}
END

# with_fault skip|truncate COMMAND...: runs a command with the `tofu` beside this file.
with_fault() {
    FAULT=$1 REAL_TOFU=$(command -v tofu) PATH=$TRANSCRIPT_DATA/broken-tofu:$PATH "${@:2}"
}

# while_locked FILE COMMAND...: runs a command while a file has the lock that `tofu` takes.
while_locked() {
    python3 -Sc 'import fcntl, subprocess, sys
with open(sys.argv[1], "r+") as state:
    fcntl.lockf(state, fcntl.LOCK_EX)
    sys.exit(subprocess.call(sys.argv[2:]))' "$@"
}
