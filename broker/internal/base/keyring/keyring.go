// Package keyring encrypts small secrets under the keys of a file.
//
// A sealed secret is a stored format:
//
//	version (1) | key ID (8) | random nonce (12) | ciphertext | tag (16)
//
// The cipher is AES-256-GCM. Its additional data is the version, the key ID and the caller's context, so a sealed
// secret cannot be moved to another context.
package keyring

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
)

const (
	version     = 1
	keyBytes    = 32
	idBytes     = 8
	headerBytes = 1 + idBytes
)

var (
	// ErrNoKey means that the key file lacks a key. The call succeeds once the key is added.
	ErrNoKey = errors.New("--secrets-key-file lacks the key")
	// ErrCorrupt means that a sealed secret or its context was altered. The secret must be set again.
	ErrCorrupt = errors.New("the encrypted secret is corrupt")
)

// key has an ID that is derived from its bytes, so two files cannot give one ID to different keys.
type key struct {
	id     string
	header []byte
	aead   cipher.AEAD
}

func newKey(secret []byte) (key, error) {
	block, err := aes.NewCipher(secret)
	if err != nil {
		return key{}, err
	}
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte("flotilla secrets key ID"))
	header := append([]byte{version}, mac.Sum(nil)[:idBytes]...)
	aead, err := cipher.NewGCMWithRandomNonce(block)
	return key{id: KeyOf(header), header: header, aead: aead}, err
}

// KeyOf returns the ID of the key that a secret was sealed with, or "" if the format is unknown.
func KeyOf(sealed []byte) string {
	if len(sealed) < headerBytes || sealed[0] != version {
		return ""
	}
	return hex.EncodeToString(sealed[1:headerBytes])
}

// Ring is the keys of a file, in the file's order. It never changes.
type Ring struct{ keys []key }

// IDs lists the keys. The first is the one that the file's owner wants secrets to be sealed with.
func (r Ring) IDs() (ids []string) {
	for _, k := range r.keys {
		ids = append(ids, k.id)
	}
	return ids
}

func (r Ring) find(id string) (key, error) {
	for _, k := range r.keys {
		if k.id == id {
			return k, nil
		}
	}
	return key{}, fmt.Errorf("%w %s", ErrNoKey, id)
}

// Seal encrypts a secret under the key with the ID. Its only error is ErrNoKey.
func (r Ring) Seal(id string, secret, context []byte) ([]byte, error) {
	k, err := r.find(id)
	if err != nil {
		return nil, err
	}
	return k.aead.Seal(slices.Clone(k.header), nil, secret, slices.Concat(k.header, context)), nil
}

// Open is the inverse of Seal. It fails with ErrNoKey or ErrCorrupt.
func (r Ring) Open(sealed, context []byte) ([]byte, error) {
	id := KeyOf(sealed)
	if id == "" {
		return nil, ErrCorrupt
	}
	k, err := r.find(id)
	if err != nil {
		return nil, err
	}
	secret, err := k.aead.Open(nil, nil, sealed[headerBytes:], slices.Concat(k.header, context))
	if err != nil {
		return nil, ErrCorrupt
	}
	return secret, nil
}
