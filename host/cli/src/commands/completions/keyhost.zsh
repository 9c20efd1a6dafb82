#compdef keyhost

_keyhost() {
    local word=${(Q):-$compstate[quote]$PREFIX$compstate[quote]}
    local -a typed=("${(@Q)words}")
    typed[CURRENT]=$word

    # Each line is VALUE or VALUE:DESCRIPTION, as _describe takes them.
    local -a candidates=(${(f)"$(
        _KEYHOST_COMPLETE=zsh _CLAP_COMPLETE_INDEX=$((CURRENT - 1)) keyhost -- "${typed[@]}" 2>/dev/null
    )"})
    if (( ! $#candidates )); then
        compset -P 1 '-*='
        _files
        return
    fi

    # The directory stays as it was typed, because zsh would quote `~`.
    if compset -P '*/'; then
        local slashes=${word//[^\/]}
        repeat $#slashes; do candidates=(${candidates#*/}); done
    fi

    local -a directories=(${(M)candidates:#*/})
    local -a others=(${candidates:#*/})
    directories=(${directories%/})
    _describe -V values others -- directories -S / -q
}

if (( $+compstate )); then
    # From fpath, this file is the function that answers the first Tab.
    _keyhost "$@"
else
    (( $+functions[compdef] )) || { autoload -Uz compinit && compinit -i }
    compdef _keyhost keyhost
fi
