#!/bin/bash
# Rewrites vectors.json. CI does not run this.
#
# Usage: record.sh PYTHON
# PYTHON has the packages in requirements.txt; PATH has the tools of the transcripts.

python=$(realpath --no-symlinks "$1")
transcripts=$(cd "$(dirname "$0")/../../.." && pwd)
# shellcheck source=host/cli/tests/transcripts/support.sh
. "$transcripts/support.sh"
cd "$SERVERS" || exit
# shellcheck source=host/cli/tests/transcripts/data/kms/support.sh
. "$transcripts/data/kms/support.sh"
# shellcheck source=host/cli/tests/transcripts/data/kms/services/support.sh
. "$transcripts/data/kms/services/support.sh"

# The SDKs must not find the developer's settings or credentials.
env -i HOME="$PWD" "$python" -B "$SERVICES/record.py" "$SERVICES_URL" "$KMS/exchanges"
