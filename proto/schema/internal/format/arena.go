package format

import (
	"bytes"
	"errors"
	"hash/maphash"
	"math/bits"
	"slices"

	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

const (
	// MaxValues limits the values of one decoded payload. PayloadSteps is the limit for a small payload.
	MaxValues = 1 << 20
	// textBytesPerStep limits the text that decoding adds to a small payload, and MaxJSONBytes for a large one.
	textBytesPerStep = 16

	// An Arena drops larger buffers when the next payload begins.
	keptValues, keptBytes = 1 << 14, 1 << 20
)

// Errors for a payload that expands too much.
var (
	ErrTooManyValues = errors.New("too complex: the payload has too many values")
	ErrTooMuchText   = errors.New("too complex: the payload expands to too much text")
)

// Arena holds the values of one payload at a time, and limits their memory. When a buffer is full, the arena goes on in
// a larger one, so slices of the earlier buffer stay valid.
type Arena struct {
	values []typed.Value // zero beyond its length
	text   []byte
	table  []int32

	valuesLeft, textLeft int
}

// Reset invalidates all values, and sets the limits for a payload of the given size.
func (a *Arena) Reset(size int) {
	if cap(a.values) > keptValues {
		a.values, a.table = nil, nil
	}
	if cap(a.text) > keptBytes {
		a.text = nil
	}
	clear(a.values)
	a.values, a.text = a.values[:0], a.text[:0]
	steps := PayloadSteps(min(size, MaxJSONBytes))
	a.valuesLeft, a.textLeft = min(steps, MaxValues), textBytesPerStep*min(steps, MaxJSONBytes/textBytesPerStep)
}

// Values returns n zero values.
func (a *Arena) Values(n int) ([]typed.Value, error) {
	if n > a.valuesLeft {
		return nil, ErrTooManyValues
	}
	if n > cap(a.values)-len(a.values) {
		a.values = make([]typed.Value, 0, max(n, min(2*cap(a.values), a.valuesLeft)))
	}
	start := len(a.values)
	a.values, a.valuesLeft = a.values[:start+n], a.valuesLeft-n
	return a.values[start : start+n : start+n], nil
}

// Extend appends n zero values to items. Spare capacity counts towards the limit.
func (a *Arena) Extend(items []typed.Value, n int) ([]typed.Value, error) {
	if n <= cap(items)-len(items) {
		return items[:len(items)+n], nil
	}
	larger, err := a.Values(len(items) + max(n, len(items)))
	if err != nil {
		return nil, err
	}
	copy(larger, items)
	return larger[:len(items)+n], nil
}

// TextLeft returns how many more bytes Share, Copy and CopyString accept.
func (a *Arena) TextLeft() int { return a.textLeft }

// Share counts text that a value refers to and the payload does not contain, such as the symbol of an enum.
func (a *Arena) Share(text []byte) ([]byte, error) {
	if len(text) > a.textLeft {
		return nil, ErrTooMuchText
	}
	a.textLeft -= len(text)
	return text, nil
}

// Copy returns a copy of text.
func (a *Arena) Copy(text []byte) ([]byte, error) { return copyText(a, text) }

// CopyString returns a copy of text.
func (a *Arena) CopyString(text string) ([]byte, error) { return copyText(a, text) }

func copyText[T string | []byte](a *Arena, text T) ([]byte, error) {
	if len(text) > a.textLeft {
		return nil, ErrTooMuchText
	}
	if len(text) > cap(a.text)-len(a.text) {
		a.text = make([]byte, 0, max(len(text), min(2*cap(a.text), a.textLeft)))
	}
	start := len(a.text)
	a.text, a.textLeft = append(a.text, text...), a.textLeft-len(text)
	return slices.Clip(a.text[start:]), nil
}

var keySeed = maphash.MakeSeed()

// DistinctKeys removes repeated keys from the items of a map, in place. A key keeps its first place and its last value.
func (a *Arena) DistinctKeys(items []typed.Value) []typed.Value {
	if len(items) <= 2 {
		return items
	}
	// The hash table is at most half full. A slot holds 0, or the index of a kept key's value.
	size, kept := 1<<bits.Len(uint(len(items)-1)), 0
	a.table = slices.Grow(a.table[:0], size)[:size]
	clear(a.table)
	for i := 0; i < len(items); i += 2 {
		key := &items[i]
		slot := int((maphash.Bytes(keySeed, key.Bytes) ^ maphash.Comparable(keySeed, key.Int)) & uint64(size-1))
		for a.table[slot] != 0 && !sameKey(key, &items[a.table[slot]-1]) {
			slot = (slot + 1) & (size - 1)
		}
		if a.table[slot] == 0 {
			items[kept], a.table[slot] = *key, int32(kept+1)
			kept += 2
		}
		items[a.table[slot]] = items[i+1]
	}
	return items[:kept]
}

func sameKey(a, b *typed.Value) bool { return a.Int == b.Int && bytes.Equal(a.Bytes, b.Bytes) }
