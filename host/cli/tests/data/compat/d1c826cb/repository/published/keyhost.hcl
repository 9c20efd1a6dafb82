component "acme" {
  source = "oci://registry.test/team/acme:1.0.0@sha256:2046c2f9629956bd0a0d9e2615e959018acb7e6f0b7d2c2c5cf9e197ebfb8df7"
  sha256 = "2046c2f9629956bd0a0d9e2615e959018acb7e6f0b7d2c2c5cf9e197ebfb8df7"
  signer {
    identity = "publisher@example.com"
    issuer   = "https://issuer.example.com"
  }
  grants { choose_keys = true }
}
