terraform {
  encryption {
    key_provider "external" "keyhost_main" {
      command = [
        "keyhost",
        "external",
        "key_provider.age.team"
      ]
    }

    method "aes_gcm" "run_with_keyhost_exec" {
      keys = key_provider.external.keyhost_main
    }

    method "aes_gcm" "keyhost_main" {
      keys = key_provider.external.keyhost_main
    }

    state {
      method = method.aes_gcm.run_with_keyhost_exec
    }

    plan {
      method = method.aes_gcm.keyhost_main
    }
  }
}
