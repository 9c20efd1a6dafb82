// The acme key provider derives a key from a passphrase with PBKDF2-SHA512 and a
// random salt, which it stores in the metadata.
package main

import (
	"encoding/hex"
	"errors"

	"keyhost"
)

const (
	iterations = 600_000
	keyLength  = 32 // bytes
	saltLength = 32 // bytes
)

func init() {
	keyhost.RegisterKeyProvider[Config](keyhost.Descriptor{
		ID:      "acme",
		Version: "0.1.0",
		Attributes: []keyhost.Attribute{{
			Name:        "passphrase",
			Type:        keyhost.TypePassphrase,
			Required:    true,
			Description: "The passphrase, at least 16 bytes.",
		}},
	})
}

// Config holds the block's plain attributes. Add a field with a json tag for each.
type Config struct{}

// Metadata is stored with the encrypted data, where an attacker can modify it.
type Metadata struct {
	Salt string `json:"salt"`
}

// Check has nothing to add to the host's validation.
func (Config) Check() error { return nil }

// Provide derives the key. It and the passphrase are opaque handles.
func (Config) Provide(keys keyhost.Keys, stored *Metadata) (*keyhost.Key, *Metadata, error) {
	if stored == nil {
		stored = &Metadata{Salt: hex.EncodeToString(keyhost.RandomBytes(saltLength))}
	}
	salt, err := hex.DecodeString(stored.Salt)
	// The decoder also accepts upper case, which is not canonical.
	if err != nil || len(salt) != saltLength || hex.EncodeToString(salt) != stored.Salt {
		return nil, nil, keyhost.InvalidMetadata(errors.New("salt must be 64 lower-case hex digits"))
	}
	return keyhost.PBKDF2(keys["passphrase"], salt, iterations, keyLength, keyhost.SHA512), stored, nil
}

// main is required by the linker, but never runs.
func main() {}
