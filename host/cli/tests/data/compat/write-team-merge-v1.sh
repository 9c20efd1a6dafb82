#!/usr/bin/env bash
# Writes team-merge-v1/ with the `keyhost` on PATH, which has to be release 0.2.0.
set -euo pipefail
out=$(cd "$(dirname "$0")" && pwd)/team-merge-v1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$out"
cd "$work"
export HOME=$work KEYHOST_VAR_ci=the-old-passphrase-of-ci

cat >keyhost.hcl <<'END'
variable "ci" { sensitive = true }
encryption {
  key_provider "team" "main" { file = "keyhost.team" }
  key_provider "pbkdf2" "admin" { passphrase = "the passphrase of the fixture" }
  key_provider "pbkdf2" "ci" { passphrase = var.ci }
  method "aes_gcm" "main" { keys = key_provider.team.main }
  state { method = method.aes_gcm.main }
}
END
echo 'output "name" { value = 1 }' >main.tf
ssh-keygen -q -t ed25519 -N '' -f bob
keyhost team init key_provider.pbkdf2.{admin,ci} bob.pub
cp keyhost.team start

keyhost team rotate
cp keyhost.team "$out/old.team"

cp start keyhost.team
KEYHOST_VAR_ci=the-new-passphrase-of-ci keyhost team add key_provider.pbkdf2.ci
cp keyhost.team "$out/replaced.team"

cp start keyhost.team
keyhost team remove bob --revoked
keyhost team retire
cp keyhost.team "$out/retired.team"
keyhost team merge "$out/old.team" --revoked
cp keyhost.team "$out/merged.team"
cp keyhost.hcl "$out"
