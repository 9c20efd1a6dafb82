#!/bin/bash
# Writes the fixtures of release bbbfa45b, using that release's keyhost on PATH. TOOLS is the directory
# that `make tools` fills.
# shellcheck source-path=SCRIPTDIR
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
fixtures=$here/bbbfa45b
mkdir "$fixtures" "$fixtures"/{locations,p256tag,mlkem768p256tag,plugin-pq}
unset XDG_DATA_HOME
cd "$(mktemp -d)"
. "$here/../../transcripts/acme-support.sh"
PATH=$TOOLS/current-age:$TRANSCRIPT_DATA:$TRANSCRIPT_DATA/acme:$PATH

# The program decrypts the data of both locations, so decrypting a plan does not confirm its key.
start external var.env
edit "$TRANSCRIPT_DATA/acme/" ''
printf 'terraform {\n  backend "local" {}\n}\n' >backend.tf
cat >>keyhost.hcl <<'END'
states {
  module "." {
    backend_config = ["env/*.tfbackend"]
    var_files      = ["env/*.tfvars"]
  }
}
END
mkdir env
for env in dev prod; do
    echo "env = \"$env\"" >env/$env.tfvars
    echo "path = \"$env.tfstate\"" >env/$env.tfbackend
done
for env in dev prod; do
    quietly keyhost exec -- tofu init -reconfigure -backend-config=env/$env.tfbackend
    apply -var-file=env/$env.tfvars
    brief keyhost exec -- tofu plan -var-file=env/$env.tfvars -var secret=planned-secret -out=$env.tfplan
done
cp -R keyhost.hcl ./*.tf env ./*.tfstate ./*.tfplan "$fixtures/locations"

# write_team NAME PUBLIC_KEY: the fixture's directory must have the member's `identity`.
write_team() {
    export KEYHOST_AGE_IDENTITY_FILE=$fixtures/$1/identity
    new_module ~/"$1"
    cd ~/"$1"
    keyhost team init "$2 dana"
    apply
    brief keyhost exec -- tofu plan -var secret=planned-secret -out=saved.tfplan
    cp keyhost.hcl keyhost.team terraform.tfstate saved.tfplan "$fixtures/$1"
}

for kind in p256tag mlkem768p256tag; do
    cp "$TRANSCRIPT_DATA/hardware/$kind" "$fixtures/$kind/identity"
    write_team $kind "$(cat "$TRANSCRIPT_DATA/hardware/$kind.pub")"
done

cd "$fixtures/plugin-pq"
age-keygen -pq -o native-identity
age-plugin-pq -identity -o identity native-identity
write_team plugin-pq "$(age-keygen -y native-identity)"
