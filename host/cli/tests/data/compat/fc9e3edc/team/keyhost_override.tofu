# Stops tofu from writing an unencrypted state when it runs without keyhost. Commit this file.
# Delete it if the module gets its own `encryption` block.
terraform {
  encryption {
    state {
      method = method.aes_gcm.run_with_keyhost_exec # Run: keyhost exec -- COMMAND
    }
  }
}
