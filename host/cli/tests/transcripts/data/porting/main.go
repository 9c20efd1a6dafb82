// The acme key provider has a service wrap its keys, after an OAuth 2.0 login.
package main

import (
	"errors"
	"net/http"
	"net/url"

	"keyhost"
	"keyhost/nethttp"
)

func init() {
	keyhost.RegisterKeyProvider[Config](keyhost.Descriptor{
		ID:      "acme",
		Version: "0.1.0",
		Attributes: []keyhost.Attribute{
			{Name: "address", Type: keyhost.TypeString, Required: true, Description: "The service's URL."},
			{Name: "client_secret", Type: keyhost.TypePassphrase, Required: true, Description: "The OAuth secret."},
		},
	})
}

// Config holds the block's plain attributes.
type Config struct {
	Address string `json:"address"`
}

// Check validates the attributes.
func (c Config) Check() error {
	if address, err := url.Parse(c.Address); err != nil || address.Host == "" {
		return errors.New("address must be a URL")
	}
	return nil
}

// Provide returns a new key if stored is nil, and otherwise the stored one.
func (c Config) Provide(keys keyhost.Keys, stored *Metadata) (*keyhost.Key, *Metadata, error) {
	secret := string(keyhost.Reveal(keys["client_secret"]))
	client := NewClient(&http.Client{Transport: nethttp.Transport{}}, c.Address, secret)

	var key []byte
	var err error
	if stored == nil {
		key, stored, err = client.NewKey()
	} else {
		key, err = client.Unwrap(stored)
	}

	if errors.Is(err, ErrInvalidCiphertext) {
		return nil, nil, keyhost.InvalidMetadata(err)
	}
	if err != nil {
		return nil, nil, err
	}
	return keyhost.ConcealKey(key), stored, nil
}

func main() {}
