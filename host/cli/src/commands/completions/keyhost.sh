# shellcheck shell=bash

# Appends the unquoted words of a text to `words`, and leaves an unfinished quotation in `quote`
# and `escape`. COMP_WORDS keeps quotes and splits at `=`, `:` and `@`, and eval would run commands.
_keyhost_split() {
    local position character word='' started=''
    for ((position = 0; position < ${#1}; position++)); do
        character=${1:position:1}
        if [[ $escape ]]; then
            [[ $quote && $character != [\\\"\$\`] ]] && word+=$escape
            word+=$character
            escape=
        elif [[ $character == \\ && $quote != \' ]]; then
            escape=$character
        elif [[ $character == "$quote" ]]; then
            quote=
        elif [[ ! $quote && $character == [\'\"] ]]; then
            quote=$character
        elif [[ ! $quote && $character == [[:space:]] ]]; then
            [[ $started ]] && words+=("$word")
            word=
            started=
            continue
        else
            word+=$character
        fi
        started=yes
    done
    words+=("$word")
}

# Prints the candidates for the last of `words`. Options after the cursor can select a key file.
_keyhost_candidates() (
    index=$((${#words[@]} - 1))
    _keyhost_split "$after"
    _KEYHOST_COMPLETE=bash _CLAP_COMPLETE_INDEX=$index keyhost -- "${words[@]}" 2>/dev/null
)

# Quotes `rest` for the place of the cursor. `complete -o filenames` would add a slash to a member
# who has a directory's name, and it leaves `$(` unquoted in a word that is not a file.
_keyhost_quote() {
    case $quote in
    \') rest=$(printf %s "$rest" | sed "s/'/'\\\\''/g")$quote ;;
    \") rest=$(printf %s "$rest" | sed 's/[\\"$`]/\\&/g; s/!/"\\!"/g')$quote ;;
    *) [[ ! $rest ]] || printf -v rest %q "$rest" ;;
    esac
}

# The name is clap's, which users may have registered for an alias.
_clap_complete_keyhost() {
    local words=() names=() quote='' escape='' candidate rest
    local before after IFS=$' \t\n'
    if [[ ${COMP_LINE-} ]]; then
        before=${COMP_LINE:0:COMP_POINT}
        after=${COMP_LINE:COMP_POINT}
    else
        # A wrapper may set only the words, and pass no arguments.
        before="${COMP_WORDS[*]:0:COMP_CWORD} ${COMP_WORDS[COMP_CWORD]-}"
        after=" ${COMP_WORDS[*]:COMP_CWORD+1}"
        set -- keyhost "${COMP_WORDS[COMP_CWORD]-}"
    fi

    _keyhost_split "$before"
    local word=${words[${#words[@]} - 1]}

    COMPREPLY=()
    while IFS= read -r candidate; do
        [[ $candidate && $candidate == "$word"* ]] || continue
        rest=${candidate#"$word"}
        names+=("${word##*/}$rest")
        _keyhost_quote
        # Bash replaces $2, so what was typed stays as it is, such as `~/`.
        COMPREPLY+=("${2%"$escape"}$rest")
    done <<<"$(_keyhost_candidates)"

    [[ ${names[0]-} == */ ]] || compopt +o nospace 2>/dev/null
    # The second Tab only lists the candidates.
    if [[ ${COMP_TYPE-} == 63 && ${#names[@]} -gt 1 ]]; then
        COMPREPLY=("${names[@]}")
    fi
}

# Without candidates, Bash completes file names. `nosort` needs Bash 4.4.
complete -o bashdefault -o default -o nospace -o nosort -F _clap_complete_keyhost keyhost 2>/dev/null ||
    complete -o bashdefault -o default -o nospace -F _clap_complete_keyhost keyhost
