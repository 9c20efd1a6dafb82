// The pbkdf2 key provider derives a key from a passphrase or a chained key with PBKDF2
// (RFC 8018). Its rules, defaults and metadata match OpenTofu's provider of that name.
package main

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"

	"keyhost"
)

// OpenTofu's minimum for new keys.
const minIterations = 200_000

var hashes = map[string]keyhost.Hash{"sha256": keyhost.SHA256, "sha512": keyhost.SHA512}

func init() {
	keyhost.RegisterKeyProvider[config](keyhost.Descriptor{
		ID:      "pbkdf2",
		Version: "0.2.0",
		Attributes: []keyhost.Attribute{
			{Name: "passphrase", Type: keyhost.TypePassphrase, Description: "The passphrase, at least 16 bytes; either this or chain."},
			{Name: "chain", Type: keyhost.TypeKeyProvider, Description: "A key provider whose key replaces the passphrase."},
			{Name: "iterations", Type: keyhost.TypeNumber, Default: 600_000, Description: "The iteration count, at least 200000."},
			{Name: "key_length", Type: keyhost.TypeNumber, Default: 32, Description: "The length of the key in bytes."},
			{Name: "salt_length", Type: keyhost.TypeNumber, Default: 32, Description: "The length of the random salt in bytes."},
			{Name: "hash_function", Type: keyhost.TypeString, Default: "sha512", Description: "sha256 or sha512."},
		},
	})
}

type config struct {
	HasPassphrase bool   `json:"passphrase"`
	HasChain      bool   `json:"chain"`
	Iterations    uint32 `json:"iterations"`
	KeyLength     uint32 `json:"key_length"`
	SaltLength    uint32 `json:"salt_length"`
	HashFunction  string `json:"hash_function"`
}

// metadata has OpenTofu's field names and order.
type metadata struct {
	Salt         string `json:"salt"`
	Iterations   uint32 `json:"iterations"`
	HashFunction string `json:"hash_function"`
	KeyLength    uint32 `json:"key_length"`
}

// UnmarshalJSON matches names exactly, like the other implementations. By default,
// encoding/json ignores their case.
func (m *metadata) UnmarshalJSON(data []byte) error {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(data, &fields); err != nil {
		return err
	}
	read := func(name string, value any) error {
		if json.Unmarshal(fields[name], value) != nil {
			return fmt.Errorf("missing or invalid %s", name)
		}
		return nil
	}
	return cmp.Or(
		read("salt", &m.Salt),
		read("iterations", &m.Iterations),
		read("hash_function", &m.HashFunction),
		read("key_length", &m.KeyLength),
	)
}

func (c config) Check() error {
	switch {
	case c.HasPassphrase == c.HasChain:
		return errors.New("exactly one of passphrase and chain is required")
	case c.Iterations < minIterations:
		return fmt.Errorf("iterations must be at least %d", minIterations)
	}
	return cmp.Or(positive("key_length", c.KeyLength), positive("salt_length", c.SaltLength), checkHash(c.HashFunction))
}

func (c config) Provide(keys keyhost.Keys, m *metadata) (*keyhost.Key, *metadata, error) {
	if m == nil {
		salt := base64.StdEncoding.EncodeToString(keyhost.RandomBytes(c.SaltLength))
		m = &metadata{salt, c.Iterations, c.HashFunction, c.KeyLength}
	}
	salt, err := decodeSalt(m.Salt)
	err = cmp.Or(err, positive("iterations", m.Iterations), positive("key_length", m.KeyLength), checkHash(m.HashFunction))
	if err != nil {
		return nil, nil, keyhost.InvalidMetadata(err)
	}
	password := cmp.Or(keys["passphrase"], keys["chain"])
	return keyhost.PBKDF2(password, salt, m.Iterations, m.KeyLength, hashes[m.HashFunction]), m, nil
}

func decodeSalt(text string) ([]byte, error) {
	salt, err := base64.StdEncoding.DecodeString(text)
	// The decoder skips line breaks, which are not canonical.
	if err != nil || len(salt) == 0 || base64.StdEncoding.EncodeToString(salt) != text {
		return nil, errors.New("salt must be non-empty standard base64")
	}
	return salt, nil
}

func positive(name string, value uint32) error {
	if value == 0 {
		return fmt.Errorf("%s must be a positive integer", name)
	}
	return nil
}

func checkHash(name string) error {
	if _, ok := hashes[name]; !ok {
		return errors.New("hash_function must be sha256 or sha512")
	}
	return nil
}

// main is required by the linker, but never runs.
func main() {}
