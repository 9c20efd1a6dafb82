# shellcheck shell=bash
# The publisher and the repositories of vetting.md.

export GIT_{AUTHOR,COMMITTER}_NAME=alice GIT_{AUTHOR,COMMITTER}_EMAIL=alice@example.com
export KEYHOST_VAR_passphrase='correct horse battery staple'

# publish GUEST NAME:TAG [KEY]: pushes a guest with its case file, and signs it with KEY.key.
publish() {
    local reference
    cp "$GUESTS/faulty/$1.wasm" tuned.wasm
    cp "$TESTDIR/../../data/tuned.compliance.toml" .
    reference=$(keyhost push tuned.wasm "oci://$REGISTRY/team/$2" 2>/dev/null) || return
    cosign sign --key "${3:-cosign}.key" "${OFFLINE[@]}" "$reference"
}

# public_key KEY: prints one of the publisher's keys as a `signer` block has it.
public_key() { grep -v PUBLIC "$TOP/publisher/$1.pub" | tr -d '\n'; }

# enter_repository NAME: starts a repository with a module, and the block of the published component.
enter_repository() {
    git init --quiet --initial-branch=main ~/"$1" && cd ~/"$1" || return
    new_module
    sed -n '/^component "tuned"/,/^}/p' ~/policy/keyhost.hcl >keyhost.hcl
    echo 'variable "passphrase" { sensitive = true }' >>keyhost.hcl
}

# Commits the repository's files as its remote's default branch.
push_main() {
    git add . && git commit --quiet --message 'Encrypt the state'
    git update-ref refs/remotes/origin/main HEAD
}

new_network_repository() {
    enter_repository network
    cat >>keyhost.hcl <<'END'
encryption {
  key_provider "tuned" "main" { passphrase = var.passphrase }
  method "aes_gcm" "main" { keys = key_provider.tuned.main }
  state { method = method.aes_gcm.main }
  plan { method = method.aes_gcm.main }
}
END
    push_main
}

new_app_repository() {
    install -D -m 600 "$TRANSCRIPT_DATA/people/alice" ~/.ssh/id_ed25519
    enter_repository app
    mkdir sandbox && cp ~/policy/vendor.{wasm,compliance.toml} sandbox
    sed -n '/^component "vendor"/,/^}/p' ~/policy/keyhost.hcl >sandbox/keyhost.hcl
    cat >>keyhost.hcl <<'END'
encryption {
  key_provider "tuned" "ci" { passphrase = var.passphrase }
  key_provider "team" "main" { file = "keyhost.team" }
  method "aes_gcm" "main" { keys = key_provider.team.main }
  state { method = method.aes_gcm.main }
  plan { method = method.aes_gcm.main }
}
END
    quietly keyhost team init "$TRANSCRIPT_DATA/people/alice.pub" key_provider.tuned.ci
    push_main
}

# delete_component TYPE FILE
delete_component() { sed -i "/^component \"$1\"/,/^}/d" "$2"; }

# Makes `tuned` the fallback of the bundled pbkdf2, in the configuration of `network`.
prefer_pbkdf2() {
    sed -i '/^encryption {/,$d' keyhost.hcl
    cheapen >>keyhost.hcl <<'END'
encryption {
  key_provider "pbkdf2" "new" { passphrase = "a passphrase that the release never had" }
  key_provider "tuned" "main" { passphrase = var.passphrase }
  method "aes_gcm" "new" { keys = key_provider.pbkdf2.new }
  method "aes_gcm" "main" { keys = key_provider.tuned.main }
  state {
    method = method.aes_gcm.new
    fallback { method = method.aes_gcm.main }
  }
}
END
}

# Enters a pull request that moves a submodule to a commit with the uncommitted changes of `network`.
propose_in_submodule() {
    git clone --quiet ~/network ~/live
    git init --quiet --initial-branch=main ~/parent && cd ~/parent || return
    git submodule --quiet add ~/live live
    push_main

    cp ~/network/keyhost.hcl ~/live
    git -C ~/live commit --quiet --all --message 'Widen a grant'
    git clone --quiet ~/parent ~/proposed && cd ~/proposed || return
    git update-index --cacheinfo "160000,$(git -C ~/live rev-parse HEAD),live"
    git commit --quiet --message 'Update the submodule'
}
