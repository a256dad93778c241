package grpcdoor

import (
	"fmt"

	"google.golang.org/grpc/encoding"
	protocodec "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// MaxElements bounds the messages and strings within one request. Protobuf spends two bytes on an empty one and Go a
// hundred, so the size of a request alone does not bound the memory that decoding it takes.
const MaxElements = 250_000

// codec is gRPC's codec for protobuf, which counts before it decodes.
type codec struct {
	encoding.CodecV2
	unsent *Unsent
}

// Codec is for the server's option grpc.ForceServerCodecV2.
func Codec(u *Unsent) encoding.CodecV2 { return codec{encoding.GetCodecV2(protocodec.Name), u} }

// Marshal implements encoding.CodecV2.
func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	if b, ok, err := c.unsent.marshal(v); ok {
		return b, err
	}
	return c.CodecV2.Marshal(v)
}

// Unmarshal implements encoding.CodecV2. gRPC reports its errors as INTERNAL, without a detail.
func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	m, ok := v.(proto.Message)
	if !ok {
		return c.CodecV2.Unmarshal(data, v)
	}
	buf := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer buf.Free()
	return Unmarshal(buf.ReadOnlyData(), m)
}

// Unmarshal decodes a request, unless it has more than MaxElements.
func Unmarshal(b []byte, m proto.Message) error {
	if left := countElements(b, m.ProtoReflect().Descriptor(), MaxElements); left < 0 {
		return fmt.Errorf(
			"the request has more than %d elements (records, headers, partitions, names): "+
				"split it into smaller ones, or send records as a batch", MaxElements)
	}
	return proto.Unmarshal(b, m)
}

// countElements subtracts the number of elements in an encoded message from left. It returns as soon as the result is
// below 0. Bytes that are not protobuf are left to the decoder, which refuses them. None of our messages contains
// itself, so the recursion is no deeper than they nest.
func countElements(b []byte, d protoreflect.MessageDescriptor, left int) int {
	for len(b) > 0 && left >= 0 {
		num, typ, n := protowire.ConsumeTag(b)
		if n < 0 {
			return left
		}
		b = b[n:]
		if typ != protowire.BytesType {
			if n = protowire.ConsumeFieldValue(num, typ, b); n < 0 {
				return left
			}
			b = b[n:]
			continue
		}
		content, n := protowire.ConsumeBytes(b)
		if n < 0 {
			return left
		}
		b = b[n:]
		if f := d.Fields().ByNumber(num); f != nil {
			left = countField(content, f, left)
		}
	}
	return left
}

func countField(content []byte, f protoreflect.FieldDescriptor, left int) int {
	switch {
	case f.Message() != nil:
		return countElements(content, f.Message(), left-1)
	case f.Kind() == protoreflect.StringKind:
		return left - 1
	case f.IsPacked(): // four bytes each in memory, or eight
		return left - len(content)/16
	}
	return left
}
