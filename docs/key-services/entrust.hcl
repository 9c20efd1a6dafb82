# The tokenization vault of Entrust KeyControl. The login's URL ends in the vault's ID.
# Unverified: Entrust's own client also sends an `iv` to encrypt, which this block does not.
key_provider "http_kms" "entrust" {
  wrap_url       = "https://keycontrol.example/token/1.0/encrypt/"
  unwrap_url     = "https://keycontrol.example/token/1.0/decrypt/"
  key_field      = "data"
  fields         = { keyGuid = "11111111-2222-3333-4444-555555555555", mode = "AES_GCM" }
  stored_fields  = { data = "data", iv = "iv" }
  authentication = "x-token-auth"
  login = {
    url         = "https://keycontrol.example/token/1.0/Login/aaaaaaaa-bbbb-4ccc-8ddd-eeeeeeeeeeee/"
    json        = { username = "deployer", password = var.secret }
    token_field = "access_token"
  }
}
