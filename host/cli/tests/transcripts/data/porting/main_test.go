package main

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestARefusedLoginIsNotBlamedOnTheMetadata(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()

	_, err := NewClient(server.Client(), server.URL, "secret").Unwrap(&Metadata{"ciphertext"})
	if err == nil || errors.Is(err, ErrInvalidCiphertext) {
		t.Errorf("Unwrap returned %v", err)
	}
}
