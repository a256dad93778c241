// Package importedhash lets users keep the passwords that they had in RabbitMQ.
//
// RabbitMQ stores H(salt, password) with a salt of four bytes. That digest takes the password's place in an ordinary
// SCRAM-SHA-512 credential, so the weak hash is never stored. The credential's salt records how to repeat the step:
//
//	algorithm name | 0x00 | RabbitMQ's salt | random bytes
//
// This is a stored format of feature.Routing. Such a credential is only for logins that send the password. With SCRAM
// or a signature, the digest from an exported file would be enough to log in.
package importedhash

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"slices"
)

const saltBytes = 4

// The algorithms, by RabbitMQ's names.
const (
	SHA256 = "rabbit_password_hashing_sha256"
	SHA512 = "rabbit_password_hashing_sha512"
)

var algorithms = map[string]func() hash.Hash{SHA256: sha256.New, SHA512: sha512.New}

// Parse returns the secret and the salt of the credential for an exported hash.
func Parse(algorithm, encoded string) (secret string, salt []byte, err error) {
	newHash := algorithms[algorithm]
	if newHash == nil {
		return "", nil, fmt.Errorf("the hashing algorithm %q is not supported", algorithm)
	}
	raw, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil || len(raw) != saltBytes+newHash().Size() {
		return "", nil, errors.New("the password hash is malformed")
	}
	return string(raw[saltBytes:]), slices.Concat([]byte(algorithm+"\x00"), raw[:saltBytes], []byte(rand.Text())), nil
}

// Is reports whether a salt comes from Parse.
func Is(salt []byte) bool {
	name, rest, _ := bytes.Cut(salt, []byte{0})
	return algorithms[string(name)] != nil && len(rest) >= saltBytes
}

// Algorithm returns the algorithm in a salt from Parse, and "" for any other salt.
func Algorithm(salt []byte) string {
	if !Is(salt) {
		return ""
	}
	name, _, _ := bytes.Cut(salt, []byte{0})
	return string(name)
}

// Alike reports whether Secret treats every password the same with two salts.
func Alike(a, b []byte) bool {
	if !Is(a) || !Is(b) {
		return Is(a) == Is(b)
	}
	return bytes.HasPrefix(b, a[:len(Algorithm(a))+1+saltBytes])
}

// Secret returns what a credential with this salt is derived from. Usually that is the password itself.
func Secret(salt []byte, password string) string {
	if !Is(salt) || password == "" { // RabbitMQ refuses an empty password even if it has its hash
		return password
	}
	name, rest, _ := bytes.Cut(salt, []byte{0})
	h := algorithms[string(name)]()
	h.Write(rest[:saltBytes])
	h.Write([]byte(password))
	return string(h.Sum(nil))
}
