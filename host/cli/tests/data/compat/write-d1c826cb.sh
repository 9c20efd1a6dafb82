#!/bin/bash
# Writes the fixtures of release d1c826cb, using that release's keyhost on PATH. It takes a script from
# that release's guide to vetting components, so it needs the Git history.
# shellcheck source-path=SCRIPTDIR
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
fixtures=$here/d1c826cb
mkdir -p "$fixtures"/{policy,repository}
cd "$(mktemp -d)"
. "$here/../../transcripts/manual-support.sh"

git -C "$REPOSITORY" show d1c826cb:docs/guide/vetting-components.md >guide.md
REPOSITORY=$TOP examples guide.md 'The check'
cp check-pins.sh "$fixtures/policy"

cp "$here"/f32acbc/components/pbkdf2.{wasm,compliance.toml} .
digest=$(sha256sum <pbkdf2.wasm | cut -c -64)
published=$(echo 'a published component' | sha256sum | cut -c -64)
printf '%s\n' "$digest vendor.json" "$published acme-1.0.0.json" >"$fixtures/policy/approved.txt"

cat >keyhost.hcl <<END
component "vendor" {
  path   = "pbkdf2.wasm"
  sha256 = "$digest"
  limits { memory = "32MiB" }
}
component "openbao-kv" {
  grants {
    secrets = true
    network = ["bao.test:8200"]
  }
}
encryption {
  key_provider "vendor" "main" { passphrase = "correct horse battery staple" }
  method "aes_gcm" "main" { keys = key_provider.vendor.main }
  state { method = method.aes_gcm.main }
  plan { method = method.aes_gcm.main }
}
END
keyhost compliance . --format json --output "$fixtures/report.json"

mkdir published
cat >published/keyhost.hcl <<END
component "acme" {
  source = "oci://registry.test/team/acme:1.0.0@sha256:$published"
  sha256 = "$published"
  signer {
    identity = "publisher@example.com"
    issuer   = "https://issuer.example.com"
  }
  grants { choose_keys = true }
}
END
keyhost components . >"$fixtures/components.txt"
keyhost components . --format json >"$fixtures/components.json"

new_module
brief keyhost exec -- tofu apply
brief keyhost exec -- tofu plan -var secret=planned-secret -out=saved.tfplan
cp -R keyhost.hcl published terraform.tfstate saved.tfplan "$fixtures/repository"
