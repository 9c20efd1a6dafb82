module example.com/acme

go 1.26

require keyhost v0.0.0

// `make` writes the SDK there with `keyhost bindings`.
replace keyhost => ./build/keyhost
