package shard

import (
	"bytes"
	"crypto/md5"
	"encoding/binary"
	"math/big"
	"math/bits"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
)

// Key is a hash key: an unsigned integer of 128 bits, big-endian.
type Key [16]byte

// Hash returns the hash key of a partition key.
func Hash(partitionKey []byte) Key { return md5.Sum(partitionKey) }

// ParseKey parses a decimal hash key.
func ParseKey(decimal string) (Key, error) {
	const digitsMax = 39
	if len(decimal) <= digitsMax && strings.Trim(decimal, "0123456789") == "" {
		if n, ok := new(big.Int).SetString(decimal, 10); ok && n.BitLen() <= 128 {
			return Key(n.FillBytes(make([]byte, 16))), nil
		}
	}
	return Key{}, api.Errorf(api.CodeInvalidRequest, "hash key %.50q is not an integer from 0 to 2^128-1", decimal)
}

// String returns the key in decimal.
func (k Key) String() string { return new(big.Int).SetBytes(k[:]).String() }

// Compare returns -1, 0 or 1 if k is below, equal to or above other.
func (k Key) Compare(other Key) int { return bytes.Compare(k[:], other[:]) }

// MarshalText implements encoding.TextMarshaler.
func (k Key) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (k *Key) UnmarshalText(text []byte) (err error) {
	*k, err = ParseKey(string(text))
	return err
}

func keyOf(high, low uint64) (k Key) {
	binary.BigEndian.PutUint64(k[:], high)
	binary.BigEndian.PutUint64(k[8:], low)
	return k
}

func (k Key) words() (high, low uint64) {
	return binary.BigEndian.Uint64(k[:]), binary.BigEndian.Uint64(k[8:])
}

// minus wraps around.
func (k Key) minus(other Key) Key {
	high, low := k.words()
	otherHigh, otherLow := other.words()
	low, borrow := bits.Sub64(low, otherLow, 0)
	return keyOf(high-otherHigh-borrow, low)
}

func (k Key) previous() Key { return k.minus(keyOf(0, 1)) }

// boundary returns the first key of range i among n equal ones. Range n wraps around to 0.
func boundary(i, n int) Key {
	high, rest := bits.Div64(uint64(i%n), 0, uint64(n))
	low, _ := bits.Div64(rest, 0, uint64(n))
	return keyOf(high, low)
}
