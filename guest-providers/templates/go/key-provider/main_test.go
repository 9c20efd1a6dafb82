package main

import (
	"strings"
	"testing"
)

// Only the host can derive a key, so the valid salts are in {{name}}.compliance.toml.
func TestProvideRefusesAnInvalidSalt(t *testing.T) {
	for name, salt := range map[string]string{
		"empty":           "",
		"too short":       strings.Repeat("ab", saltLength-1),
		"upper case":      strings.Repeat("AB", saltLength),
		"not hexadecimal": strings.Repeat("xy", saltLength),
	} {
		if _, _, err := (Config{}).Provide(nil, &Metadata{Salt: salt}); err == nil {
			t.Errorf("accepted a salt that is %s", name)
		}
	}
}
