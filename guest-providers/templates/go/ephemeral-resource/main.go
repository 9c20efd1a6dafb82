// The {{name}} ephemeral resource generates a random password that is never stored.
package main

import (
	"errors"
	"fmt"
	"time"

	"keyhost"
)

const (
	minLength = 16   // bytes
	maxLength = 1024 // bytes
)

func init() {
	keyhost.RegisterEphemeralResource[Config](keyhost.Descriptor{
		ID:      "{{name}}",
		Version: "0.1.0",
		Attributes: []keyhost.Attribute{{
			Name:        "length",
			Type:        keyhost.TypeNumber,
			Default:     24,
			Description: "The number of random bytes in the password.",
		}},
	})
}

// Config holds the block's plain attributes.
type Config struct {
	Length uint32 `json:"length"`
}

// Check validates the attributes.
func (c Config) Check() error {
	if c.Length < minLength || c.Length > maxLength {
		return fmt.Errorf("length must be an integer from %d to %d", minLength, maxLength)
	}
	return nil
}

// Outputs declares the values that Open returns.
func (Config) Outputs() []keyhost.Output {
	return []keyhost.Output{{
		Name:        "password",
		Kind:        keyhost.OutputSecret,
		Description: "The password: random bytes in URL-safe base64.",
	}}
}

// Open asks the host for a password, and gets an opaque handle.
func (c Config) Open(keyhost.Keys, time.Time) (keyhost.Opened, error) {
	password := keyhost.SecretPart(keyhost.RandomSecret(c.Length, keyhost.Base64URL))
	return keyhost.Opened{Secrets: map[string][]keyhost.Part{"password": {password}}}, nil
}

// Renew fails, because the password does not expire.
func (Config) Renew(string, time.Time) (keyhost.Lease, error) {
	return keyhost.Lease{}, errors.New("there is no lease to renew")
}

// Close has nothing to clean up.
func (Config) Close(string) error { return nil }

// main is required by the linker, but never runs.
func main() {}
