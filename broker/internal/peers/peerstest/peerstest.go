// Package peerstest holds JSON methods to their bytes on the wire, which brokers of earlier releases expect.
package peerstest

import (
	"bytes"
	"context"
	"reflect"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/internal/peers"
	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// Loop is a calls.Peers with one handler, which answers all calls. It keeps the bytes of the last one.
type Loop struct {
	Request, Response []byte
	handler           transport.Handler
}

// Handle implements calls.Peers.
func (l *Loop) Handle(_ transport.Method, h transport.Handler) { l.handler = h }

// Call implements calls.Peers.
func (l *Loop) Call(ctx context.Context, to raft.ServerAddress, _ transport.Method, payload []byte) ([]byte, error) {
	response, err := l.handler(ctx, to, payload)
	l.Request, l.Response = payload, response
	return response, err
}

// Message is a value, and its encoding: the bytes of its header, and its text.
type Message[T any] struct {
	Value  T
	Header []byte
	Text   string
}

// Exchange makes one call, and checks the bytes and the decoded values in both directions.
func Exchange[Req, Resp any](t *testing.T, m peers.JSON[Req, Resp], req Message[Req], resp Message[Resp]) {
	t.Helper()
	var loop Loop
	m.Handle(&loop, func(_ context.Context, got Req) (Resp, error) {
		if !reflect.DeepEqual(got, req.Value) {
			t.Errorf("the request %+v arrived as %+v", req.Value, got)
		}
		return resp.Value, nil
	})
	got, err := m.Call(t.Context(), &loop, "1", req.Value)
	if err != nil || !reflect.DeepEqual(got, resp.Value) {
		t.Errorf("the response %+v arrived as %+v, %v", resp.Value, got, err)
	}
	if want := wire.PutString(bytes.Clone(req.Header), req.Text); !bytes.Equal(loop.Request, want) {
		t.Errorf("the request is %q, want %q", loop.Request, want)
	}
	noError := wire.PutBool(nil, false)
	if want := wire.PutString(append(noError, resp.Header...), resp.Text); !bytes.Equal(loop.Response, want) {
		t.Errorf("the response is %q, want %q", loop.Response, want)
	}
}
