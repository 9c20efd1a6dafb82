package keyhost

import (
	"fmt"
	"strings"
	"testing"

	"keyhost/http"
)

func TestHostFunctionsPanicOutsideWebAssembly(t *testing.T) {
	for name, call := range map[string]func(){
		"RandomBytes": func() { RandomBytes(16) },
		"PBKDF2":      func() { PBKDF2(nil, []byte("salt"), 1, 16, SHA256) },
		"Reveal":      func() { Reveal(&Key{}) },
		"ConcealKey":  func() { ConcealKey([]byte("key")) },
		"Logf":        func() { Logf(LevelInfo, "hello") },
		"Send":        func() { http.Request{Method: "GET", URL: "https://a.invalid"}.Send() },
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if message := fmt.Sprint(recover()); !strings.Contains(message, "only inside a component") {
					t.Errorf("recovered %s", message)
				}
			}()
			call()
		})
	}
}
