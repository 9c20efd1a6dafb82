data "terraform_remote_state" "source" {
  backend = "local"
  config  = { path = "../terraform.tfstate" }
}
output "secret" {
  value = data.terraform_remote_state.source.outputs.secret
}
