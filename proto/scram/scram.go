// Package scram derives the credentials that a broker gets in place of a password (RFC 5802).
package scram

import (
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"hash"
)

// The mechanisms, by their names in SASL.
const (
	SHA256 = "SCRAM-SHA-256"
	SHA512 = "SCRAM-SHA-512"
)

const iterations, saltBytes = 8192, 16

// LastingSaltBytes is the length that marks a salt which may outlast its password. No secret key is issued for such
// a salt, because a return to the password would make a revoked key valid again.
const LastingSaltBytes = saltBytes + 1

// Credential has Hi(password, Salt, Iterations) as its SaltedPassword.
type Credential struct {
	Mechanism            string
	Iterations           int
	Salt, SaltedPassword []byte
}

// Derive returns a credential with a new salt for each mechanism. It returns none for an empty password.
func Derive(password string) ([]Credential, error) {
	return DeriveWithSalts(password, map[string][]byte{SHA256: newSalt(saltBytes), SHA512: newSalt(saltBytes)})
}

// DeriveLasting is Derive with salts that later passwords may keep.
func DeriveLasting(password string) ([]Credential, error) {
	salts := map[string][]byte{SHA256: newSalt(LastingSaltBytes), SHA512: newSalt(LastingSaltBytes)}
	return DeriveWithSalts(password, salts)
}

func newSalt(bytes int) []byte {
	salt := make([]byte, bytes)
	_, _ = rand.Read(salt) // it never fails
	return salt
}

// DeriveWithSalts is Derive with given salts, by mechanism. It omits a mechanism that has none.
func DeriveWithSalts[M ~string](password string, salts map[M][]byte) ([]Credential, error) {
	if password == "" {
		return nil, nil
	}
	var out []Credential
	for _, m := range []struct {
		name string
		hash func() hash.Hash
	}{{SHA256, sha256.New}, {SHA512, sha512.New}} {
		salt := salts[M(m.name)]
		if len(salt) == 0 {
			continue
		}
		salted, err := pbkdf2.Key(m.hash, password, salt, iterations, m.hash().Size())
		if err != nil {
			return nil, err
		}
		out = append(out, Credential{m.name, iterations, salt, salted})
	}
	return out, nil
}
