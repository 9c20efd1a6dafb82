variable "env" { default = "dev" }
strict = true
encryption {
key_provider "external" "main" {
command = ["program.sh", var.env]
}
method "aes_gcm" "main" { keys = key_provider.external.main }
state { method = method.aes_gcm.main }
plan { method = method.aes_gcm.main }
}
states {
  module "." {
    backend_config = ["env/*.tfbackend"]
    var_files      = ["env/*.tfvars"]
  }
}
