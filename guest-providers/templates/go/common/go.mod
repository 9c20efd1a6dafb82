module example.com/{{name}}

go 1.27

require keyhost v0.0.0

// `keyhost new` and `make` write the SDK there.
replace keyhost => ./build/keyhost
