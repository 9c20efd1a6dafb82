variable "env" { default = "none" }
encryption {
  key_provider "hkdf" "main" {
    key  = "00112233445566778899aabbccddeeff"
    info = var.env
  }
  method "aes_gcm" "main" { keys = key_provider.hkdf.main }
  state { method = method.aes_gcm.main }
  plan { method = method.aes_gcm.main }
}
states {
  exclude = ["examples/**"]
  module "app" {
    backend_config = ["dev.tfbackend"]
    var_files      = ["dev.tfvars"]
  }
  module "app" {
    backend_config = ["path=prod.tfstate"]
    var_files      = ["prod.tfvars"]
    workspaces     = ["unlisted"]
  }
}
