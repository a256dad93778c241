// Package callstest tests the messages of methods between brokers.
package callstest

import (
	"bytes"
	"context"
	"reflect"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/testvalue"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// echo is a broker that answers every call by its handler, or with the same bytes if it has none.
type echo struct {
	answer  []byte
	handler transport.Handler
}

func (e *echo) Handle(_ transport.Method, h transport.Handler) { e.handler = h }

func (e *echo) Call(ctx context.Context, from raft.ServerAddress, _ transport.Method, payload []byte) ([]byte, error) {
	if e.handler == nil {
		return e.answer, nil
	}
	return e.handler(ctx, from, payload)
}

// Carry sends everything that a method can carry there and back: no field may be forgotten.
func Carry[Req, Resp any](t *testing.T, m calls.Method[Req, Resp]) {
	t.Helper()
	var peer echo
	wantReq, wantResp := testvalue.Filled[Req](), testvalue.Filled[Resp]()
	m.Handle(&peer, func(_ context.Context, req Req) (Resp, error) {
		if !reflect.DeepEqual(req, wantReq) {
			t.Errorf("method %#x: the request %+v came as %+v", uint16(m.Number), wantReq, req)
		}
		return wantResp, nil
	})
	if resp, err := m.Call(t.Context(), &peer, "1", wantReq); err != nil || !reflect.DeepEqual(resp, wantResp) {
		t.Errorf("method %#x: the response %+v came as %+v, %v", uint16(m.Number), wantResp, resp, err)
	}
}

// Read has both sides of a method read any bytes: for fuzzing.
func Read[Req, Resp any](t *testing.T, m calls.Method[Req, Resp], b []byte) {
	var peer echo
	m.Handle(&peer, func(context.Context, Req) (resp Resp, _ error) { return resp, nil })
	_, _ = peer.handler(t.Context(), "1", b)
	_, _ = m.Call(t.Context(), &echo{answer: b}, "1", *new(Req))
}

// Target is a method for Fuzz.
type Target struct {
	seed func(*testing.F)
	read func(*testing.T, []byte)
}

// TargetOf returns a target whose seeds are a request and a response with their exported fields set.
func TargetOf[Req, Resp any](m calls.Method[Req, Resp]) Target {
	seed := func(f *testing.F) {
		var peer echo
		var req Req
		var resp Resp
		testvalue.Fill(&req)
		testvalue.Fill(&resp)
		m.Handle(&peer, func(context.Context, Req) (Resp, error) { return resp, nil })
		serve := peer.handler
		peer.handler = func(ctx context.Context, from raft.ServerAddress, request []byte) ([]byte, error) {
			f.Add(bytes.Clone(request))
			response, err := serve(ctx, from, request)
			f.Add(bytes.Clone(response))
			return response, err
		}
		if _, err := m.Call(f.Context(), &peer, "1", req); err != nil {
			f.Fatalf("method %#x does not read its seeds: %v", uint16(m.Number), err)
		}
	}
	return Target{seed: seed, read: func(t *testing.T, b []byte) { Read(t, m, b) }}
}

// Fuzz has both sides of each target read each input.
func Fuzz(f *testing.F, targets ...Target) {
	for _, target := range targets {
		target.seed(f)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, target := range targets {
			target.read(t, b)
		}
	})
}
