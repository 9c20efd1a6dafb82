variable "env" { default = "dev" }
