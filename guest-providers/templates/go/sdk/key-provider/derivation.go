package keyhost

import derivation "keyhost/keyhost_plugin_derivation"

// PBKDF2 derives a key of length bytes. A new key needs a salt from RandomBytes and at
// least 200,000 iterations.
func PBKDF2(password *Key, salt []byte, iterations, length uint32, hash Hash) *Key {
	return derivation.Pbkdf2(password, salt, iterations, length, hash)
}

// XOR combines two independent keys of the same length.
func XOR(a, b *Key) *Key { return derivation.Xor(a, b) }
