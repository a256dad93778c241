package grpcdoor

import (
	"bytes"
	"context"
	"net"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/flotilla-log/flotilla/broker/internal/base/buggify"
)

// withClient returns an Unsent, and the context of a client that is connected to it.
func withClient(t *testing.T) (*Unsent, context.Context) {
	t.Cleanup(buggify.Suspend())
	u := NewUnsent(1<<20, time.Hour, nil)
	conn, err := u.Listen(&arriving{next: fixedAddr{&endless{}, &net.TCPAddr{Port: 1}}}, 1).Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return u, peer.NewContext(t.Context(), &peer.Peer{Addr: conn.RemoteAddr()})
}

type fixedAddr struct {
	net.Conn
	remote net.Addr
}

func (c fixedAddr) RemoteAddr() net.Addr { return c.remote }

type idleStream struct{ grpc.ServerTransportStream }

func TestUnusedTurnEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u, ctx := withClient(t)
		if err := u.Await(ctx, 1000); err != nil || u.Used() != 1000 {
			t.Fatalf("%d bytes are reserved; the error: %v", u.Used(), err)
		}
		synctest.Sleep(turnTime)
		if u.Used() != 0 {
			t.Errorf("%d bytes are still reserved", u.Used())
		}
	})
}

// A stream refers to the unsent responses of its connection, which are no longer counted after an eviction.
func TestUsedTurnKeepsItsRoomButNotItsStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u, ctx := withClient(t)
		stream := func() weak.Pointer[idleStream] {
			s := &idleStream{}
			ctx := grpc.NewContextWithServerTransportStream(ctx, s)
			if err := u.Await(ctx, 1000); err != nil {
				t.Fatal(err)
			}
			u.Take(ctx, 1000)
			return weak.Make(s)
		}()
		runtime.GC()
		if stream.Value() != nil {
			t.Error("the stream is still in memory")
		}
		synctest.Sleep(turnTime)
		if u.Used() != 1000 {
			t.Errorf("%d bytes are counted, want 1000", u.Used())
		}
	})
}

func TestOnlyTheEncodingOfAResponseRemains(t *testing.T) {
	u, ctx := withClient(t)
	value := bytes.Repeat([]byte("x"), 1<<16)
	response := wrapperspb.Bytes(value)
	reserved := Responses[*wrapperspb.BytesValue]{u}.Reserve(ctx, response)
	encoded, err := Codec(u).Marshal(response)
	if !reserved || err != nil {
		t.Fatalf("reserved: %v; the error: %v", reserved, err)
	}
	if response.GetValue() != nil || u.Used() != int64(encoded.Len()) {
		t.Errorf("the response keeps %d bytes, and %d of %d are counted", len(response.GetValue()), u.Used(), encoded.Len())
	}
	var got wrapperspb.BytesValue
	if err := proto.Unmarshal(encoded.Materialize(), &got); err != nil || !bytes.Equal(got.GetValue(), value) {
		t.Errorf("the client gets %d bytes; the error: %v", len(got.GetValue()), err)
	}
}
