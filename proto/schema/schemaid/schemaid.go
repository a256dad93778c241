// Package schemaid reads and writes the schema ID that Confluent's serializers attach to a key or value.
//
// The ID precedes the payload, or is the value of a record header:
//
//	0x00 | ID (4 bytes, big-endian) | message indexes
//	0x01 | GUID (16 bytes)          | message indexes
//
// Only Protobuf has message indexes. They are a count and then a path through the nested messages of the schema, all
// as zigzag varints. A count of zero selects the first message.
package schemaid

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// The record headers that carry an ID in place of a prefix.
const (
	KeyHeader   = "__key_schema_id"
	ValueHeader = "__value_schema_id"
)

const (
	magicNumber = 0
	magicGUID   = 1
	maxIndexes  = 100
)

// ErrMalformed means that the data was not written by a schema registry serializer.
var ErrMalformed = errors.New("missing or malformed schema ID")

// GUID identifies a schema across registries.
type GUID [16]byte

// String returns the GUID in the form of a UUID.
func (g GUID) String() string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", g[:4], g[4:6], g[6:8], g[8:10], g[10:])
}

// ParseGUID reads a GUID in the form of a UUID.
func ParseGUID(s string) (GUID, error) {
	b, err := hex.DecodeString(strings.ReplaceAll(s, "-", ""))
	if err != nil || len(b) != len(GUID{}) || !strings.EqualFold(GUID(b).String(), s) {
		return GUID{}, fmt.Errorf("%w: %.64q is not a GUID", ErrMalformed, s)
	}
	return GUID(b), nil
}

// ID identifies a schema by GUID if HasGUID is set, and by Number otherwise.
type ID struct {
	Number  int32
	GUID    GUID
	HasGUID bool
}

// String returns the number or the GUID.
func (id ID) String() string {
	if id.HasGUID {
		return id.GUID.String()
	}
	return strconv.Itoa(int(id.Number))
}

// Frame is a key or value whose ID has been read. It shares memory with the arguments of Parse.
type Frame struct {
	ID ID

	data     []byte
	afterID  []byte
	inHeader bool
}

// Parse reads the ID of a key or value. header is the value of the record's last KeyHeader or ValueHeader, or nil.
// A header takes precedence over a prefix. Parse allocates only for an error.
func Parse(data, header []byte) (Frame, error) {
	f := Frame{data: data, inHeader: header != nil}
	b := data
	if f.inHeader {
		b = header
	}
	switch {
	case len(b) >= 5 && b[0] == magicNumber:
		f.ID.Number, f.afterID = int32(binary.BigEndian.Uint32(b[1:])), b[5:]
	case len(b) >= 17 && b[0] == magicGUID:
		f.ID, f.afterID = ID{GUID: GUID(b[1:17]), HasGUID: true}, b[17:]
	case len(b) > 0 && b[0] > magicGUID:
		return Frame{}, fmt.Errorf("%w: unknown magic byte 0x%02x", ErrMalformed, b[0])
	default:
		return Frame{}, fmt.Errorf("%w: only %d bytes", ErrMalformed, len(b))
	}
	return f, nil
}

// Payload returns the encoded data and, for a Protobuf schema, the message indexes.
// Nil indexes select the first message.
func (f Frame) Payload(protobuf bool) (payload []byte, indexes []int, err error) {
	payload = f.afterID
	if protobuf && (!f.inHeader || len(payload) > 0) {
		if payload, indexes, err = readIndexes(payload); err != nil {
			return nil, nil, err
		}
	}
	if f.inHeader {
		payload = f.data
	}
	return payload, indexes, nil
}

func readIndexes(b []byte) (rest []byte, indexes []int, err error) {
	count, n := binary.Varint(b)
	if n <= 0 || count < 0 || count > maxIndexes {
		return nil, nil, fmt.Errorf("%w: expected a count of 0 to %d message indexes", ErrMalformed, maxIndexes)
	}
	b = b[n:]
	for range count {
		index, n := binary.Varint(b)
		if n <= 0 || index < 0 || index > math.MaxInt32 {
			return nil, nil, fmt.Errorf("%w: invalid message index", ErrMalformed)
		}
		b, indexes = b[n:], append(indexes, int(index))
	}
	return b, indexes, nil
}

// Append appends a prefix or header value to dst. Protobuf needs at least one index, and the other formats take none.
func Append(dst []byte, id ID, indexes []int) []byte {
	if id.HasGUID {
		dst = append(append(dst, magicGUID), id.GUID[:]...)
	} else {
		dst = binary.BigEndian.AppendUint32(append(dst, magicNumber), uint32(id.Number))
	}
	if len(indexes) == 0 {
		return dst
	}
	if len(indexes) == 1 && indexes[0] == 0 {
		return append(dst, 0)
	}
	dst = binary.AppendVarint(dst, int64(len(indexes)))
	for _, index := range indexes {
		dst = binary.AppendVarint(dst, int64(index))
	}
	return dst
}
