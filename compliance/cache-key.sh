#!/bin/bash
# Names the action's compile cache after keyhost's version, the platform and the contents of
# COMPONENTS. The prefix lets a run reuse the entries of the components that have not changed.
set -euo pipefail
# shellcheck source=compliance/components.sh
. "$(dirname "$0")/components.sh"

# Code for one processor may not load on another.
features=$({ grep -m 1 -E '^(flags|Features)' /proc/cpuinfo 2>/dev/null || true; } | cksum)
prefix="$(keyhost --version | tr ' ' -)-$(uname -s)-$(uname -m)-${features%% *}-"

# Prints a file, or the pins in a directory. Any other operand is a type, whose pin is in the working
# directory. The suite reports what is missing or invalid.
contents() {
    if [ -f "$1" ]; then
        cat -- "$1"
    elif [ -d "$1" ]; then
        keyhost components -- "$1"
    else
        keyhost components .
    fi
}

digest=$(
    for operand in "${components[@]}" ${AGAINST:+"$AGAINST"}; do
        contents "$operand" 2>/dev/null || true
    done | shasum --algorithm 256
)
cat >>"$GITHUB_OUTPUT" <<END
directory=$RUNNER_TEMP/keyhost-compile-cache
prefix=$prefix
key=$prefix${digest%% *}
END
