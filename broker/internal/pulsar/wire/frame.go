package wire

import (
	"encoding/binary"
	"errors"
	"reflect"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/flotilla-log/flotilla/proto/record/crc"
)

// A frame has this layout. Sizes have four bytes. Only Send and Message have the content in the second line, in which
// the magic number and the CRC-32C of all that follows are optional.
//
//	size | command size | command
//	0x0e01 | checksum | metadata size | metadata | payload
const checksumMagic = 0x0e01

// ErrChecksum reports content that was corrupted.
var ErrChecksum = errors.New("the message's checksum does not match")

// Type is the number of a command, and of the field that holds it.
type Type int32

var types = func() map[reflect.Type]Type {
	m := map[reflect.Type]Type{}
	for number, t := range commands {
		m[t] = number
	}
	return m
}()

// Name returns the name of a command.
func Name(command any) string { return reflect.TypeOf(command).Elem().Name() }

func cutSized(b []byte) (part, rest []byte, err error) {
	if len(b) < 4 || uint64(binary.BigEndian.Uint32(b)) > uint64(len(b)-4) {
		return nil, nil, malformed("a size exceeds the data")
	}
	end := 4 + int(binary.BigEndian.Uint32(b))
	return b[4:end], b[end:], nil
}

// putSize fills in the four bytes at start with the size of what follows them.
func putSize(b []byte, start int) []byte {
	binary.BigEndian.PutUint32(b[start:], uint32(len(b)-start-4))
	return b
}

// Decode returns a pointer to the command in a frame without its size, and the content that follows it.
func Decode(frame []byte) (command any, content []byte, err error) {
	b, content, err := cutSized(frame)
	if err != nil {
		return nil, nil, err
	}
	kind, err := find(b, 1)
	if err != nil {
		return nil, nil, err
	}
	t := Type(kind.value)
	body, err := find(b, protowire.Number(t))
	switch {
	case err != nil:
		return nil, nil, err
	case commands[t] != nil:
		command = reflect.New(commands[t]).Interface()
		return command, content, Unmarshal(body.bytes, command)
	}
	return nil, nil, malformed("unknown command %d", t)
}

// find returns a zero field if b has none with that number.
func find(b []byte, n protowire.Number) (f field, err error) {
	for len(b) > 0 {
		if b, err = f.cut(b); err != nil || f.number == n {
			return f, err
		}
	}
	return field{}, nil
}

// Append appends a frame without content.
func Append(b []byte, command any) []byte {
	return AppendAs(b, types[reflect.TypeOf(command).Elem()], command)
}

// AppendAs is Append with the given type.
func AppendAs(b []byte, t Type, command any) []byte {
	start := len(b)
	b = appendNumber(append(b, 0, 0, 0, 0, 0, 0, 0, 0), 1, uint64(t))
	b = appendValue(b, protowire.Number(t), reflect.ValueOf(command))
	return putSize(putSize(b, start+4), start)
}

// AppendWith appends a frame, whose metadata and payload content appends.
func AppendWith(b []byte, command any, content func([]byte) []byte) []byte {
	start := len(b)
	b = binary.BigEndian.AppendUint16(Append(b, command), checksumMagic)
	sum := len(b)
	b = content(append(b, 0, 0, 0, 0))
	binary.BigEndian.PutUint32(b[sum:], crc.Sum(b[sum+4:]))
	return putSize(b, start)
}

// Append appends the metadata with its size.
func (m *Metadata) Append(b []byte) []byte { return putSize(Marshal(append(b, 0, 0, 0, 0), m), len(b)) }

// Decode verifies a frame's content, and reads its metadata.
func (m *Metadata) Decode(content []byte) (payload []byte, err error) {
	if len(content) >= 6 && binary.BigEndian.Uint16(content) == checksumMagic {
		if binary.BigEndian.Uint32(content[2:]) != crc.Sum(content[6:]) {
			return nil, ErrChecksum
		}
		content = content[6:]
	}
	b, payload, err := cutSized(content)
	if err != nil {
		return nil, err
	}
	return payload, Unmarshal(b, m)
}
