package grpcapi

import (
	"bytes"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server/grpcdoor"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// FuzzUnmarshalSettle compares unmarshalSettle with protobuf's decoder.
func FuzzUnmarshalSettle(f *testing.F) {
	req := &pb.SettleMessagesRequest{}
	for i := range byte(3) {
		req.Settlements = append(req.Settlements, &pb.Settlement{Token: bytes.Repeat([]byte{i}, api.MessageTokenBytes),
			Verb: &pb.Settlement_Accept_{Accept: &pb.Settlement_Accept{}}})
	}
	if b, err := proto.Marshal(req); err != nil || !onlyAccepts(b) {
		f.Fatalf("acceptances are not recognised: %x, %v", b, err)
	}
	req.Queue = &pb.QueueRef{Queue: "q"}
	b, err := proto.Marshal(req)
	if err != nil {
		f.Fatal(err)
	}
	for i := range b {
		changed := bytes.Clone(b)
		changed[i] ^= 8 // in a tag, another field
		f.Add(changed)
		f.Add(b[:i])
		f.Add(b[i:])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		got, want := &pb.SettleMessagesRequest{}, &pb.SettleMessagesRequest{}
		err, wantErr := unmarshalSettle(b, got), grpcdoor.Unmarshal(b, want)
		if (err == nil) != (wantErr == nil) || err == nil && !proto.Equal(got, want) {
			t.Errorf("got %v, %v; want %v, %v", got, err, want, wantErr)
		}
	})
}
