package state

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/wire"
)

// Codec encodes or decodes. One function lists the fields of a type, so both directions agree. Encoding writes to no
// field, and decoding copies all bytes.
type Codec struct {
	decoding bool
	extended bool // the encoding has extendedFormat, or a later one
	users    bool // the encoding has State.WillUsers
	mirrors  bool // the encoding has mirrorsFormat
	in       wire.Reader
	out      []byte
}

// Encodable is a pointer to a Batch, Session, Group, Retained, Page, Events or State.
type Encodable interface{ fields(*Codec) }

// format begins each encoding. It lies in the range of a state machine's commands.
const format = 0x80

// extendedFormat adds the fields of feature.MQTTOrder to a State or Session. It is written only if one of them is set,
// which takes a command of that level.
const extendedFormat = 0x81

// willUsersFormat adds State.WillUsers to extendedFormat. It is written from the first Claim on.
const willUsersFormat = 0x82

// mirrorsFormat adds the links of sessions and groups to extendedFormat, and a flag that says whether State.WillUsers
// follows. It is written while the state has Links, which takes a command of feature.MirroredState.
const mirrorsFormat = 0x83

type extensible interface{ extended() bool }

// Encode returns the stored form of v.
func Encode(v Encodable) []byte {
	c := Codec{out: append(make([]byte, 0, 128), format)}
	if e, ok := v.(extensible); ok && e.extended() {
		c.extended, c.out[0] = true, extendedFormat
	}
	if s, ok := v.(*State); ok && s.WillUsers != nil {
		c.extended, c.users, c.out[0] = true, true, willUsersFormat
	}
	if s, ok := v.(*State); ok && len(s.Links) > 0 {
		c.extended, c.mirrors, c.out[0] = true, true, mirrorsFormat
	}
	v.fields(&c)
	return c.out
}

// Decode fills an empty v. Its error is wire.ErrMalformed or wire.ErrNewerFormat.
func Decode(b []byte, v Encodable) error {
	c := Codec{decoding: true, in: wire.NewReader(b)}
	first := c.in.Byte()
	_, mayExtend := v.(extensible)
	_, isState := v.(*State)
	c.users = isState && first == willUsersFormat
	c.mirrors = isState && first == mirrorsFormat
	c.extended = c.users || c.mirrors || mayExtend && first == extendedFormat
	if first != format && !c.extended {
		c.in.FailWith(wire.ErrNewerFormat)
	}
	v.fields(&c)
	return c.in.End()
}

type integer interface {
	~int | ~int16 | ~int32 | ~int64 | ~uint8 | ~uint16 | ~uint32 | ~uint64
}

func number[T integer](c *Codec, v *T) {
	if !c.decoding {
		c.out = wire.PutUint(c.out, uint64(*v))
		return
	}
	n := c.in.Uint()
	if *v = T(n); uint64(*v) != n {
		c.in.Fail("number out of range")
	}
}

func text[T ~string](c *Codec, v *T) {
	if c.decoding {
		*v = T(c.in.Str())
	} else {
		c.out = wire.PutString(c.out, string(*v))
	}
}

func blob(c *Codec, v *[]byte) {
	if c.decoding {
		*v = c.in.Bytes()
	} else {
		c.out = wire.PutBytes(c.out, *v)
	}
}

func flag(c *Codec, v *bool) {
	if c.decoding {
		*v = c.in.Bool()
	} else {
		c.out = wire.PutBool(c.out, *v)
	}
}

// target returns what a pointer points to, which it allocates when decoding.
func target[T any](c *Codec, v **T) *T {
	if c.decoding {
		*v = new(T)
	}
	return *v
}

func list[S ~[]T, T any](c *Codec, v *S, item func(*Codec, *T)) {
	if !c.decoding {
		c.out = wire.PutUint(c.out, uint64(len(*v)))
		for i := range *v {
			item(c, &(*v)[i])
		}
		return
	}
	for n := c.in.Count(1); n > 0 && c.in.Err() == nil; n-- {
		*v = append(*v, *new(T))
		item(c, &(*v)[len(*v)-1])
	}
}

// table encodes a map in the order of its keys.
func table[M ~map[K]V, K comparable, V any](
	c *Codec, m *M, compare func(K, K) int, key func(*Codec, *K), value func(*Codec, *V),
) {
	type entry struct {
		key   K
		value V
	}
	if c.decoding {
		*m = M{}
		for n := c.in.Count(1); n > 0 && c.in.Err() == nil; n-- {
			var e entry
			key(c, &e.key)
			value(c, &e.value)
			(*m)[e.key] = e.value
		}
		return
	}
	c.out = wire.PutUint(c.out, uint64(len(*m)))
	if len(*m) == 0 { // as most maps of a session are
		return
	}
	entries := make([]entry, 0, len(*m))
	for k, v := range *m {
		entries = append(entries, entry{k, v})
	}
	slices.SortFunc(entries, func(a, b entry) int { return compare(a.key, b.key) })
	for i := range entries {
		key(c, &entries[i].key)
		value(c, &entries[i].value)
	}
}
