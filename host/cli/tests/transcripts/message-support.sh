# shellcheck shell=bash
# Helpers that print part of a command's output, and return the command's exit status. Load them
# after the other helpers. They keep the whole output in $MESSAGE, so do not nest them.

TOP=$PWD
MESSAGE=$SERVERS/message

# without_details: removes fingerprints, ports and the transcript's directory from its input.
without_details() { sed -E "s/ \((ssh-ed25519|age1)[^)]*\)//; s/127.0.0.1:[0-9]+/HOST/; s,$TOP/,TOP/,g"; }

# keep_output COMMAND...: the command writes to a pipe, as in a CI job, because keyhost can reopen
# tofu's standard error to print a warning.
keep_output() {
    "$@" 2>&1 | cat >"$MESSAGE"
    return "${PIPESTATUS[0]}"
}

# showing PATTERN COMMAND...: prints the lines that match an extended regular expression.
showing() {
    local status=0
    keep_output "${@:2}" || status=$?
    grep -E -- "$1" "$MESSAGE" | without_details
    return $status
}

# in_full COMMAND...: prints every line that is not empty.
in_full() { showing . "$@"; }

# through FILTER COMMAND...: prints what the function FILTER makes of the output.
through() {
    local status=0
    keep_output "${@:2}" || status=$?
    "$1" <"$MESSAGE" | without_details
    return $status
}

# explained COMMAND...: prints keyhost's first error, with its causes and advice. If tofu quotes and
# wraps the error, use `refused_key` instead.
explained() { through first_own_error "$@"; }

# reason COMMAND...: like `explained`, without the advice.
reason() { through first_reason "$@"; }

# warned COMMAND...: prints keyhost's first warning, with its causes and advice.
warned() { through first_warning "$@"; }

# messages COMMAND...: prints all of keyhost's warnings and errors, with their causes and advice.
messages() { through all_messages "$@"; }

# headlines COMMAND...: prints the first line of each of keyhost's warnings and errors.
headlines() { through first_lines "$@"; }

# problems COMMAND...: prints the problems that `status` lists, and the first line of each error.
problems() { showing '^ +problem |^error: ' "$@"; }

# tofu_error COMMAND...: prints the title of tofu's first error, for a refusal that is not keyhost's.
tofu_error() { through first_tofu_error "$@"; }

# phrase PATTERN COMMAND...: prints the first match, in a message that another program wraps.
phrase() {
    local status=0
    keep_output "${@:2}" || status=$?
    unwrap <"$MESSAGE" | grep -oE -- "$1" | sed -n 1p
    return $status
}

# inside DIRECTORY COMMAND...: runs a command in another directory, and prints all of its output.
inside() { (cd "$1" && "${@:2}"); }

first_tofu_error() { grep -m 1 -E '^(Error|Failed)'; }
first_own_error() { own_error | first_message; }
first_reason() { first_own_error | sed '/^help: /,$d'; }
first_warning() { sed -n '/^warning: /,$p' | first_message; }
first_lines() { sed -nE '/message below/d; /^(warning|error): /p'; }

# A message ends before the next line that is neither a cause nor advice.
first_message() { awk 'NR > 1 && !/^(  |help: )/ { ended = 1 } !ended'; }
all_messages() { awk '!/^(  |help: )/ { shown = /^(warning|error): / && !/message below/ } shown'; }
