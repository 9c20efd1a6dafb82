locals {
  forms = [
    [for k, v in toset(["a"]) : k],
    toset([["b"], ["a"]]),
    try({ "1" = "prod" }[1], "dev"),
    can(regex("^[\\w-.]+$", "my-app")),
    try(["a"]...),
    true ? 1 : "a",
    coalesce(1, "a"),
    contains([["a"]], tolist(["a"])),
    format("%v", 123456789012),
    format("%03s", "7"),
    format("%.2d", 7),
    format("%.20f", 0.1),
    "%{if true}a\nb%{endif}",
    substr("abc", -1, 0),
    upper("ᾳ"),
    endswith(pathexpand("~/a/"), "/"),
    replace("a\u000b", "/\\s/", ""),
    replace("a", "/(a)/", "$01"),
    yamldecode("2024-01-15"),
    yamldecode("on: 1"),
    yamldecode("0b101"),
    yamldecode("a: >\n b"),
    yamldecode("{a: 1, <<: {a: 2}}"),
    toset(["a"])[0],
    true ? "a" : [],
    length(123),
    { tofu.workspace = 1 },
  ]
}
encryption {
  key_provider "pbkdf2" "main" { passphrase = sha256(jsonencode(local.forms)) }
  method "aes_gcm" "main" { keys = key_provider.pbkdf2.main }
  state { method = method.aes_gcm.main }
}
