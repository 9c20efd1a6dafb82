#!/bin/bash
# Judges COMPONENTS and writes the report into the summary of a GitHub job. Components and
# their file names are foreign text: nothing of them is evaluated, neither by the shell nor,
# as a command in the log, by GitHub.
set -euo pipefail
# shellcheck source=compliance/components.sh
. "$(dirname "$0")/components.sh"

arguments=(--format markdown)
[ -n "${CASES:-}" ] && arguments+=(--cases "$CASES")
[ -n "${AGAINST:-}" ] && arguments+=("--against=$AGAINST")
[ -n "${CACHE:-}" ] && arguments+=(--cache-dir "$CACHE")
[ -n "${MOCK:-}" ] && arguments+=(--mock "$MOCK")
IFS=$', \t\n' read -rd '' -a grants <<<"${GRANTS:-}" || true
for grant in ${grants[@]+"${grants[@]}"}; do
    arguments+=(--grant "$grant")
done

token=$(od -An -N16 -tx1 /dev/urandom | tr -d ' \n')
echo "::stop-commands::$token"
status=0
# GitHub reads the two streams separately, so the findings must share the stream of these commands.
{ keyhost compliance "${arguments[@]}" -- "${components[@]}" >>"$GITHUB_STEP_SUMMARY"; } 2>&1 || status=$?
echo "::$token::"
exit $status
