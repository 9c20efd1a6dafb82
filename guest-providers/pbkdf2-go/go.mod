module pbkdf2-go

go 1.27

require keyhost v0.0.0

// `make` writes the SDK there with `keyhost bindings`.
replace keyhost => ./build/keyhost
