set -eu
root=$(git rev-parse --show-toplevel)
inventory=$(cd "$root" && keyhost components . --format json)

printf '%s' "$inventory" | jq -r --rawfile list "$(dirname "$0")/approved.txt" '
  ($list | split("\n") | map(.[:64] | select(length == 64))) as $approved
  | .components
  | map(select(.origin != "bundled" and (.sha256 | IN($approved[]) | not)))
  | map("error: \(.file): the component \(.type) is not approved\n")
  | if . == [] then "all components are approved" else add | halt_error(1) end'
