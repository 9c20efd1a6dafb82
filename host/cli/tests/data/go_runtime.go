// A key provider that exercises Go's runtime. It replaces main.go in a new project.
package main

import (
	"bytes"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"time"

	"keyhost"
)

func init() {
	// With no headroom, almost any allocation starts a collection.
	debug.SetGCPercent(0)
	keyhost.RegisterKeyProvider[config](keyhost.Descriptor{
		ID:      "runtime",
		Version: "1.0.0",
		Attributes: []keyhost.Attribute{
			{Name: "passphrase", Type: keyhost.TypePassphrase, Description: "Any passphrase."},
			{Name: "test", Type: keyhost.TypeString, Description: "The test to run."},
		},
	})
}

type config struct{ Test string }

type metadata struct{ Inner, Outer []byte }

func (config) Check() error { return nil }

// Provide runs a test. Most report their findings as an error.
func (c config) Provide(keys keyhost.Keys, stored *metadata) (*keyhost.Key, *metadata, error) {
	switch c.Test {
	case "collect":
		return nil, nil, collect(keys["passphrase"])
	case "derive":
		if stored == nil {
			stored = &metadata{keyhost.RandomBytes(16), keyhost.RandomBytes(16)}
		}
		root := keyhost.Argon2id(keys["passphrase"], stored.Inner, 7168, 5, 2, 24)
		return keyhost.HKDF(root, stored.Outer, []byte("prod"), 32, keyhost.SHA512), stored, nil
	case "sleep":
		start := time.Now()
		done := make(chan time.Duration)
		go func() {
			time.Sleep(time.Hour)
			done <- time.Since(start)
		}()
		return nil, nil, fmt.Errorf("slept %v in %d", (<-done).Round(time.Second), start.Year())
	}
	if n, err := fmt.Println("hello"); n != 6 {
		return nil, nil, fmt.Errorf("printed %d bytes: %w", n, err)
	}
	panic("unknown test")
}

// collect makes the host allocate in the guest while the collector runs and drops handles.
func collect(passphrase *keyhost.Key) error {
	var received, copies [][]byte
	for range 40 {
		block := keyhost.RandomBytes(100_000)
		received, copies = append(received, block[:64]), append(copies, bytes.Clone(block[:64]))
		keyhost.PBKDF2(passphrase, bytes.Clone(block)[:16], 1, 16, keyhost.SHA256)
		runtime.Gosched()
	}
	var stats runtime.MemStats
	if runtime.ReadMemStats(&stats); stats.NumGC < 3 {
		return fmt.Errorf("only %d collections ran", stats.NumGC)
	}
	if !bytes.Equal(bytes.Join(received, nil), bytes.Join(copies, nil)) {
		return errors.New("data from the host was overwritten")
	}
	return errors.New("data from the host survived several collections")
}

func main() {}
