component "pbkdf2" {
  path = "pbkdf2.wasm"
  sha256 = "56fecf49d252f820af138d306077aebde7ef657e2bf697e769f3937b697d6316"
}
component "vault" {
  path = "vault.wasm"
  sha256 = "1c9bb2068dbf020084eb6e63a62bd46802ced6cafc4752d9bcc494239644e3f3"
  grants {
    storage = true
  }
}
variable "passphrase" {
  sensitive = true
}
encryption {
  key_provider "pbkdf2" "main" {
    passphrase = var.passphrase
  }
  method "aes_gcm" "main" {
    keys = key_provider.pbkdf2.main
  }
  state {
    method = method.aes_gcm.main
  }
}
storage "file" {
  path = "tokens.redb"
}
credentials_helper "vault" {
  key = key_provider.pbkdf2.main
}
