#!/bin/bash
# Writes the fixtures of release 20c81280, using that release's keyhost on PATH. TOOLS is the directory
# that `make tools` fills.
# shellcheck source-path=SCRIPTDIR
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
fixtures=$here/20c81280
mkdir "$fixtures" "$fixtures"/{identities,locations,post-quantum,mixed,recipients}
unset XDG_DATA_HOME
cd "$(mktemp -d)"
. "$here/../../transcripts/acme-support.sh"
PATH=$TRANSCRIPT_DATA/acme:$PATH

# The previous release's module, whose plans now record their location.
cp -R "$here"/bbbfa45b/locations/{keyhost.hcl,*.tf,env} .
for env in dev prod; do
    quietly keyhost exec -- tofu init -reconfigure -backend-config=env/$env.tfbackend
    apply -var-file=env/$env.tfvars
    brief keyhost exec -- tofu plan -var-file=env/$env.tfvars -var secret=planned-secret -out=$env.tfplan
done
cp -R keyhost.hcl ./*.tf env ./*.tfstate ./*.tfplan "$fixtures/locations"

# age's directory stays out of PATH, so that keyhost cannot use age-plugin-pq.
keygen=$TOOLS/current-age/age-keygen
cd "$fixtures/identities"
"$keygen" -pq -o dana
"$keygen" -pq -o safe
"$keygen" -pq=false -o ci
for name in dana safe ci; do
    echo "$("$keygen" -y $name) $name" >~/$name.pub
done
cp "$TRANSCRIPT_DATA/people/alice" .
cp "$TRANSCRIPT_DATA/people/alice.pub" ~
export KEYHOST_AGE_IDENTITY_FILE=$PWD/dana

# write NAME ARGUMENT...: sets up a module with that keyhost command, and saves its state and a plan.
write() {
    new_module ~/"$1"
    cd ~/"$1"
    keyhost "${@:2}"
    apply
    brief keyhost exec -- tofu plan -var secret=planned-secret -out=saved.tfplan
    cp ./* "$fixtures/$1"
}

write post-quantum team init ~/dana.pub --recovery ~/safe.pub
write mixed team init ~/{dana,alice,ci}.pub --recovery ~/safe.pub

mkdir ~/recipients
cat ~/{dana,alice}.pub >~/recipients/team.txt
write recipients init --recipients team.txt
