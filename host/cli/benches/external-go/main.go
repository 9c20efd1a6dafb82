// The provider of "Porting a Go key provider" as a program for OpenTofu's external key provider.
// The benchmark builds it with that example's client.go.
//
// Usage: CLIENT_SECRET=… external ADDRESS
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"os"
)

type meta struct {
	Data *Metadata `json:"external_data"`
}

type output struct {
	Keys struct {
		Encryption []byte `json:"encryption_key"`
		Decryption []byte `json:"decryption_key,omitempty"`
	} `json:"keys"`
	Meta meta `json:"meta"`
}

func main() {
	fmt.Println(`{"magic":"OpenTofu-External-Key-Provider","version":1}`)
	if err := provide(NewClient(http.DefaultClient, os.Args[1], os.Getenv("CLIENT_SECRET"))); err != nil {
		log.Fatal(err)
	}
}

func provide(client Client) error {
	var stored meta
	err := json.NewDecoder(os.Stdin).Decode(&stored)
	if err != nil {
		return err
	}

	var result output
	if result.Keys.Encryption, result.Meta.Data, err = client.NewKey(); err != nil {
		return err
	}
	if stored.Data != nil {
		if result.Keys.Decryption, err = client.Unwrap(stored.Data); err != nil {
			return err
		}
	}
	return json.NewEncoder(os.Stdout).Encode(result)
}
