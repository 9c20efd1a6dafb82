# shellcheck shell=bash
# Expands the patterns in COMPONENTS into the array `components`, and exits unless each has a match.

components=()
read -rd '' -a patterns <<<"${COMPONENTS:-}" || true
shopt -s nullglob
for pattern in "${patterns[@]-}"; do
    # Bash 3, which macOS has, would search only one level.
    if [[ $pattern == *'**'* ]] && ! shopt -s globstar 2>/dev/null; then
        echo "error: ** in the input components needs Bash 4 or later" >&2
        exit 1
    fi
    if [[ /$pattern/ == *[!/]'**'* || /$pattern/ == *'**'[!/]* ]]; then
        echo "error: ** must be a whole part of a path, as in **/*.wasm" >&2
        exit 1
    fi
    # A pattern's matches are not split again.
    # shellcheck disable=SC2206
    matches=($pattern)
    if [ ${#matches[@]} = 0 ]; then
        echo "error: no file matches \"$pattern\" in the input components" >&2
        exit 1
    fi
    components+=("${matches[@]}")
done
