package keyhost

import (
	wit "keyhost/keyhost_plugin_ephemeral_resource"
	outputs "keyhost/keyhost_plugin_outputs"
)

// Output declares a value of the resource.
type Output = wit.Output

// The kinds of Output.
const (
	OutputString       = wit.OutputTypeString
	OutputNumber       = wit.OutputTypeNumber
	OutputBool         = wit.OutputTypeBool
	OutputListOfString = wit.OutputTypeListOfString
	OutputMapOfString  = wit.OutputTypeMapOfString
	OutputSecret       = wit.OutputTypeSecretText
)

// Part is a piece of a secret output.
type Part = wit.Part

// TextPart is a public piece, made of letters, digits and "-._~=".
func TextPart(text string) Part { return wit.MakePartText(text) }

// SecretPart is a secret piece.
func SecretPart(secret *Secret) Part { return wit.MakePartSecret(secret) }

// Encoding selects how secret bytes are written as text.
type Encoding = outputs.Encoding

// The supported encodings. Base64URL has no padding.
const (
	Hex       = outputs.EncodingHex
	Base64    = outputs.EncodingBase64
	Base64URL = outputs.EncodingBase64Url
)

// RandomSecret generates length random bytes, at least 16.
func RandomSecret(length uint32, encoding Encoding) *Secret { return outputs.Random(length, encoding) }

// HMAC authenticates a public message.
func HMAC(key *Key, message []byte, hash Hash, encoding Encoding) *Secret {
	return outputs.Hmac(key, message, hash, encoding)
}

// Subkey derives length bytes, at least 16, with HKDF-SHA-256.
func Subkey(key *Key, info []byte, length uint32, encoding Encoding) *Secret {
	return outputs.Hkdf(key, info, length, encoding)
}
