package grpcapi

import (
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// codec encodes fetched data and outcomes, and decodes produced data and settlements, in ways of their own. The rest is
// left to that of all gRPC servers (grpcdoor.Codec).
type codec struct{ encoding.CodecV2 }

func newCodec(next encoding.CodecV2) encoding.CodecV2 { return codec{next} }

// Marshal implements encoding.CodecV2.
func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	if m, ok := v.(*fetchMessage); ok {
		encoded, err := m.marshal()
		m.resp = nil // gRPC keeps m while it waits for the client, and decoded records are larger than their encoding
		return encoded, err
	}
	if resp, ok := v.(*pb.SettleMessagesResponse); ok && allDone(resp) {
		return marshalDone(len(resp.Outcomes)), nil
	}
	return c.CodecV2.Marshal(v)
}

// Unmarshal implements encoding.CodecV2. gRPC reports its errors as INTERNAL, without a detail.
func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	if req, ok := v.(*pb.ProduceRequest); ok {
		return unmarshalProduce(data, req)
	}
	if req, ok := v.(*pb.SettleMessagesRequest); ok {
		return unmarshalSettle(joinBuffers(data), req)
	}
	return c.CodecV2.Unmarshal(data, v)
}
