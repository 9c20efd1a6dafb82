package main

import (
	"errors"
	"testing"
)

func TestTokensAreReadOnly(t *testing.T) {
	var helper Config
	if err := helper.MayStore("registry.example.com"); !errors.Is(err, errReadOnly) {
		t.Errorf("MayStore returned %v", err)
	}
	if err := helper.MayForget("registry.example.com"); !errors.Is(err, errReadOnly) {
		t.Errorf("MayForget returned %v", err)
	}
}
