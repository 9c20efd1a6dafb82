package main

import "testing"

func TestCheckRefusesAKeyNameThatChangesTheURL(t *testing.T) {
	for name, valid := range map[string]bool{"state": true, "": false, "..": false, "a/b": false, "a?b": false} {
		config := Config{Address: "https://bao.example", Mount: "transit", KeyName: name}
		if err := config.Check(); (err == nil) != valid {
			t.Errorf("key_name %q: Check returned %v", name, err)
		}
	}
}
