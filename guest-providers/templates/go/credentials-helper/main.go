// The {{name}} credentials helper serves the tokens in keyhost's configuration, read-only.
package main

import (
	"errors"

	"keyhost"
)

var errReadOnly = errors.New("this helper is read-only; change the token in keyhost's configuration")

func init() {
	keyhost.RegisterCredentialsHelper[Config](keyhost.Descriptor{ID: "{{name}}", Version: "0.1.0"})
}

// Config holds the block's plain attributes. Add a field with a json tag for each.
type Config struct{}

// Check has nothing to add to the host's validation.
func (Config) Check() error { return nil }

// Get selects a token without seeing it: keyhost looks it up by host name.
func (Config) Get(_ keyhost.Keys, host string) (keyhost.Token, error) {
	return keyhost.ConfiguredToken(), nil
}

// MayStore refuses `tofu login`.
func (Config) MayStore(host string) error { return errReadOnly }

// MayForget refuses `tofu logout`.
func (Config) MayForget(host string) error { return errReadOnly }

// main is required by the linker, but never runs.
func main() {}
