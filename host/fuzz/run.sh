#!/bin/sh
# Fuzzes every target, two at a time.
#
# Usage: run.sh SECONDS [TARGET…]
set -eu
cd "$(dirname "$0")"
seconds=$1
shift
python3 seeds.py seeds
# A sanitizer would need a nightly compiler. The parsers have no `unsafe` code for it to check.
cargo fuzz build --fuzz-dir . --sanitizer none
[ $# -gt 0 ] || set -- $(cargo fuzz list --fuzz-dir .)
for target; do mkdir -p artifacts "corpus/$target"; done
printf '%s\n' "$@" | xargs -n 1 -P 2 sh -c '
    target/*/release/"$1" "corpus/$1" "seeds/$1" -max_total_time='"$seconds"' -max_len=65536 \
        -timeout=10 -rss_limit_mb=2048 -artifact_prefix="artifacts/$1-" -print_final_stats=1 >"artifacts/$1.log" 2>&1 \
        && echo "$1: $(sed -n "s/^stat::number_of_executed_units: *//p" "artifacts/$1.log") runs, nothing found" \
        || { echo "$1: see host/fuzz/artifacts/$1.log"; exit 1; }' -
