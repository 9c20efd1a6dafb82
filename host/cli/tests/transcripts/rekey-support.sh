# shellcheck shell=bash
# Helpers that interfere with the `tofu` that `keyhost rekey` starts. Load them last.

TOFU=$(command -v tofu)
export TOFU TOP=$PWD TMPDIR=$PWD/tmp
mkdir "$TMPDIR" "$TOP/bin"

# wrap: writes a wrapper that runs the Bash script on standard input, and then the real $TOFU.
wrap() {
    cat >"$TOP/bin/tofu" <<END
#!/bin/bash
$(cat)
exec "\$TOFU" "\$@"
END
    chmod +x "$TOP/bin/tofu"
}

# wrapped COMMAND...: runs a command with that wrapper as its `tofu`.
wrapped() { PATH=$TOP/bin:$PATH "$@"; }

# external_method ENCRYPT DECRYPT: prints a module's block with `method.external.own`. The arguments
# are the elements of its two commands, in HCL.
external_method() {
    block <<END
method "external" "own" {
  encrypt_command = [$1]
  decrypt_command = [$2]
}
END
}
