# shellcheck shell=bash
# team-support.sh, with an age that has post-quantum keys. age-plugin-pq is not on PATH.

# shellcheck source=/dev/null
. "$(dirname "${BASH_SOURCE[0]}")/team-support.sh"

mkdir ~/bin
ln -s "$TOOLS"/current-age/{age,age-keygen} "$TRANSCRIPT_DATA"/age-plugin-* ~/bin
PATH=~/bin:$PATH
cp "$TRANSCRIPT_DATA"/hardware/* "$PEOPLE"

# new_key NAME [OPTION]: creates a person's age key, by default a post-quantum one.
new_key() {
    age-keygen "${2:--pq}" -o "$PEOPLE/$1" 2>/dev/null
    age-keygen -y "$PEOPLE/$1" >"$PEOPLE/$1.pub"
}

# many_keys NUMBER: prints new post-quantum public keys.
many_keys() { for _ in $(seq "$1"); do age-keygen -pq 2>/dev/null; done | age-keygen -y; }

# enter NAME: enters a new module.
enter() { new_module ~/"$1" && cd ~/"$1" || return; }

# wrapped_key ENTRY: prints the age file in that metadata entry of terraform.tfstate.
wrapped_key() {
    python3 -Sc 'import base64, json, sys
entry = json.loads(base64.b64decode(json.load(sys.stdin)["meta"]["key_provider.external.keyhost"]))
print(json.loads(entry["external_data"]["metadata"][sys.argv[1]])["encrypted_key"], end="")' "$1" <terraform.tfstate
}

# stanzas ENTRY: counts the stanzas of each type in that age file.
stanzas() {
    wrapped_key "$1" | sed /^-/d | base64 -d | grep -a '^-> ' | cut -d ' ' -f 2 | grep -v grease | uniq -c | sed 's/^ *//'
}
