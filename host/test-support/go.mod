// Pins the Go modules that the tests use. setup.sh downloads them.
module keyhost-tests

go 1.27.0

require golang.org/x/oauth2 v0.38.0
