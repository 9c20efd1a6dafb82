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
  module "services/*" {
    backend_config = ["env/*.tfbackend"]
    var_files      = ["env/*.tfvars"]
  }
}
states {
  module "generated" {
    backend        = "local"
    backend_config = ["path=generated.tfstate"]
  }
}
