#!/bin/sh
# Runs the compliance suite. If a crash names no source line, repeats its check with a debug build.
# Only the first run decides the exit status and writes the report.
#
# Usage: test.sh COMPONENT DEBUG_COMPONENT [OPTION...]
set -u

component=$1
debug=$2
shift 2
work=$(mktemp -d) || exit
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT TERM

exec 3>&1
{
    $KEYHOST compliance "$component" "$@" 2>&1 >&3
    echo $? >"$work/status"
} | tee "$work/errors" >&2
read -r status <"$work/status" || exit

check=$(sed -n 's/^CRASHED \([^ ]*\) .*/\1/p' "$work/errors")
source_line='^  log: .*(at (.* \()?src/[^ ]*|\.go):[0-9]'
if [ -z "$check" ] || grep -Eq "$source_line" "$work/errors"; then
    exit "$status"
fi

# Keep the options that affect the check.
previous=
for option; do
    shift
    case $previous in
        --suite | --format | --output | -o) ;;
        *) case $option in --suite* | --format* | --output* | -o*) ;; *) set -- "$@" "$option" ;; esac ;;
    esac
    previous=$option
done

exec >&2
echo "Repeating $check with a debug build"
if ! $MAKE "$debug" "${debug%.wasm}.compliance.toml" >"$work/output" 2>&1; then
    cat "$work/output"
elif $KEYHOST compliance "$debug" --suite "$check" "$@" >"$work/output" 2>&1; then
    echo "The debug build does not crash. It has more stack or more of WASI, such as clocks: see README.md."
else
    sed -n '/^CRASHED /,/^$/p' "$work/output" | grep . || cat "$work/output"
fi
exit "$status"
