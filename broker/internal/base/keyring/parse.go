package keyring

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
)

const (
	fileBytesMax = 64 << 10
	keysMax      = 64

	byteOrderMark = "\xef\xbb\xbf"
)

// Parse reads a key file. Each line is empty or has one key, as 32 bytes in base64, and # begins a comment. An error
// never quotes the file, because a malformed line may be most of a key.
func Parse(data []byte) (Ring, error) {
	text := strings.TrimPrefix(string(data), byteOrderMark)
	switch {
	case len(data) > fileBytesMax:
		return Ring{}, fmt.Errorf("a key file has at most %d bytes", fileBytesMax)
	case strings.Contains(text, "\x00"):
		return Ring{}, errors.New("the file is binary or UTF-16: save the keys in base64, as UTF-8 text")
	}
	var r Ring
	for i, line := range strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), "\n") {
		line, _, _ = strings.Cut(line, "#")
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}
		k, err := parseKey(line)
		if err != nil {
			return Ring{}, fmt.Errorf("line %d: %w", i+1, err)
		}
		if !slices.Contains(r.IDs(), k.id) {
			r.keys = append(r.keys, k)
		}
		if len(r.keys) > keysMax {
			return Ring{}, fmt.Errorf("a key file has at most %d keys", keysMax)
		}
	}
	if len(r.keys) == 0 {
		return Ring{}, errors.New("the file has no key: make one with 'flotilla secrets-key generate'")
	}
	return r, nil
}

// parseKey accepts both alphabets of base64, with or without padding.
func parseKey(line string) (key, error) {
	standard := strings.NewReplacer("-", "+", "_", "/").Replace(strings.TrimSuffix(line, "="))
	secret, err := base64.RawStdEncoding.DecodeString(standard)
	if err != nil || len(secret) != keyBytes {
		return key{}, fmt.Errorf("a key is %d bytes in base64 (44 characters), alone on its line", keyBytes)
	}
	return newKey(secret)
}

// Prepend returns a key file with a new random key before those of old, and the new key's ID. old may be empty.
func Prepend(old []byte) (data []byte, id string, _ error) {
	secret := make([]byte, keyBytes)
	_, _ = rand.Read(secret) // it never fails
	k, err := newKey(secret)
	if err != nil {
		return nil, "", err
	}
	data = fmt.Appendf(nil, "%s # key %s\n%s", base64.StdEncoding.EncodeToString(secret), k.id,
		strings.TrimPrefix(string(old), byteOrderMark))
	if _, err := Parse(data); err != nil {
		return nil, "", err
	}
	return data, k.id, nil
}
