terraform {
  encryption {
    key_provider "external" "keyhost_main" {
      command = [
        "keyhost",
        "external",
        "key_provider.age.team"
      ]
    }

    method "aes_gcm" "keyhost_main" {
      keys = key_provider.external.keyhost_main
    }

    method "unencrypted" "keyhost" {    }

    state {
      method = method.aes_gcm.keyhost_main
    }

    plan {
      method = method.aes_gcm.keyhost_main
    }

    remote_state_data_sources {
      default {
        method = method.aes_gcm.keyhost_main

        fallback {
          method = method.unencrypted.keyhost
        }
      }
    }
  }
}
