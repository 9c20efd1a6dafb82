package main

import "testing"

func TestCheckLimitsTheLength(t *testing.T) {
	for length, valid := range map[uint32]bool{15: false, 16: true, 1024: true, 1025: false} {
		if err := (Config{Length: length}).Check(); (err == nil) != valid {
			t.Errorf("length %d: Check returned %v", length, err)
		}
	}
}
