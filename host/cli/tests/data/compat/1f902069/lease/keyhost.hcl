component "openbao-lease" {
  grants {
    secrets = true
    network = ["bao.test:8200"]
  }
}
variable "token" { command = ["printenv", "BAO_TOKEN"] }
ephemeral_resource "openbao-lease" "job" {
  address    = "http://bao.test:8200"
  token      = var.token
  path       = "auth/token/create"
  parameters = { ttl = "1h", display_name = "fixture", policies = jsonencode(["default"]) }
}
