#!/bin/bash
# Names the action's compile cache after keyhost's version, the platform and the contents of
# COMPONENTS. The prefix lets a run reuse the entries of the components that have not changed.
set -euo pipefail
# shellcheck source=compliance/components.sh
. "$(dirname "$0")/components.sh"

# Code for one processor may not load on another.
features=$({ grep -m 1 -E '^(flags|Features)' /proc/cpuinfo 2>/dev/null || true; } | cksum)
prefix="$(keyhost --version | tr ' ' -)-$(uname -s)-$(uname -m)-${features%% *}-"
# The suite reports a missing file.
digest=$({ cat -- "${components[@]}" ${AGAINST:+"$AGAINST"} 2>/dev/null || true; } | shasum --algorithm 256)
cat >>"$GITHUB_OUTPUT" <<END
directory=$RUNNER_TEMP/keyhost-compile-cache
prefix=$prefix
key=$prefix${digest%% *}
END
