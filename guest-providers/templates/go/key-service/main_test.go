package main

import (
	"strings"
	"testing"
)

// Only the host can send a request, so the valid metadata is in {{name}}.compliance.toml.
func TestUnwrapRefusesInvalidMetadata(t *testing.T) {
	for name, stored := range map[string]Metadata{
		"no version":        {Ciphertext: "A"},
		"no ciphertext":     {Version: 1},
		"a long ciphertext": {Version: 1, Ciphertext: strings.Repeat("A", maximumCiphertext+1)},
	} {
		if _, err := (Config{}).unwrap("", &stored); err == nil || !strings.Contains(err.Error(), "ciphertext") {
			t.Errorf("metadata with %s gave the error %v", name, err)
		}
	}
}
