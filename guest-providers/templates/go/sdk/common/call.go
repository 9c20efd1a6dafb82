package keyhost

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"keyhost/wit/types"
)

// call decodes the attributes and runs one of the plugin's methods.
func call[C, T any](attributes string, method func(C) (T, error)) types.Result[T, string] {
	defer logPanic()
	config, err := decode[C](attributes)
	if err != nil {
		return types.Err[T](validUTF8(err.Error()))
	}
	return result(method(config))
}

func result[T any](value T, err error) types.Result[T, string] {
	if err != nil {
		return types.Err[T](validUTF8(err.Error()))
	}
	return types.Ok[T, string](value)
}

func decode[T any](text string) (T, error) {
	var value T
	err := json.Unmarshal([]byte(text), &value)
	// The default message names Go structs, which mean nothing to the user.
	if mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && mismatch.Field != "" {
		err = fmt.Errorf("invalid %s: expected %s, found %s", mismatch.Field, mismatch.Type.Kind(), mismatch.Value)
	}
	return value, err
}

// validUTF8 repairs a message, because passing invalid UTF-8 to the host traps.
func validUTF8(message string) string {
	return strings.ToValidUTF8(message, "\uFFFD")
}
