package schemaid

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
)

func read(data, header []byte, protobuf bool) (ID, []byte, []int, error) {
	f, err := Parse(data, header)
	if err != nil {
		return ID{}, nil, nil, err
	}
	payload, indexes, err := f.Payload(protobuf)
	return f.ID, payload, indexes, err
}

func TestPrefixesAndHeaders(t *testing.T) {
	for _, c := range []struct {
		id            ID
		written, read []int
		bytes         string
	}{
		{ID{Number: 258}, nil, nil, "\x00\x00\x00\x01\x02"},
		{ID{Number: 1}, []int{0}, nil, "\x00\x00\x00\x00\x01\x00"},
		{ID{Number: 1}, []int{1, 0}, []int{1, 0}, "\x00\x00\x00\x00\x01\x04\x02\x00"},
		{ID{GUID: GUID{7}, HasGUID: true}, []int{2}, []int{2}, "\x01\x07" + strings.Repeat("\x00", 15) + "\x02\x04"},
	} {
		if got := Append(nil, c.id, c.written); string(got) != c.bytes {
			t.Errorf("got %q, want %q", got, c.bytes)
		}
		for data, header := range map[string][]byte{c.bytes + "data": nil, "data": []byte(c.bytes)} {
			id, payload, indexes, err := read([]byte(data), header, c.written != nil)
			if err != nil || id != c.id || string(payload) != "data" || !slices.Equal(indexes, c.read) {
				t.Errorf("%q, header %q: got %v, %q, %v, %v", data, header, id, payload, indexes, err)
			}
		}
	}
}

func TestMalformed(t *testing.T) {
	const id = "\x00\x00\x00\x00\x01"
	for _, data := range []string{"", id[:4], "plain", "\x01short", id, id + "\x01", id + "\x02\x01", id + "\xfe\x7f"} {
		if _, _, _, err := read([]byte(data), nil, true); !errors.Is(err, ErrMalformed) {
			t.Errorf("%q: got %v", data, err)
		}
	}
}

func TestGUID(t *testing.T) {
	const text = "00010203-0405-0607-0809-0a0b0c0d0e0f"
	if g, err := ParseGUID(text); err != nil || g[15] != 15 || g.String() != text {
		t.Errorf("got %v, %v", g, err)
	}
	if _, err := ParseGUID(text[2:]); !errors.Is(err, ErrMalformed) {
		t.Errorf("a short GUID gave %v", err)
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte("\x00\x00\x00\x00\x01\x04\x02\x00data"), true)
	f.Fuzz(func(t *testing.T, data []byte, protobuf bool) {
		id, payload, _, err := read(data, nil, protobuf)
		if err == nil && (!bytes.HasPrefix(data, Append(nil, id, nil)) || !bytes.HasSuffix(data, payload)) {
			t.Errorf("%q gave %v and %q", data, id, payload)
		}
	})
}
