// Package relay sends the calls between two brokers through a third while their own link has failed. Both then keep
// serving their clients. Raft's messages are never relayed.
//
// A call is relayed at most once, and counts against the transport's limits on both connections.
package relay

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// The caller sends methodRelay to the third broker, which sends methodDeliver to the destination.
var (
	methodRelay = calls.Method[request, response]{Number: peercall.BrokerRelay,
		Request: requestFields, Response: responseFields}
	methodDeliver = calls.Method[request, response]{Number: peercall.BrokerRelayed,
		Request: requestFields, Response: responseFields}
)

type request struct {
	// Peer is the destination in methodRelay, and the caller in methodDeliver.
	Peer    raft.ServerAddress
	Method  transport.Method
	Payload []byte
}

func requestFields(f *calls.Fields, r *request) {
	calls.String(f, &r.Peer)
	calls.Uint(f, &r.Method)
	calls.Bytes(f, &r.Payload)
}

// outcome is what has become of a call. The numbers are part of the protocol between brokers.
type outcome uint16

const (
	answered    outcome = 0
	failed      outcome = 1 // the handler has returned an error
	noHandler   outcome = 2
	notExecuted outcome = 3
	unknown     outcome = 4
	tooLarge    outcome = 5
)

type response struct {
	Outcome outcome
	// Code is that of a transport.RemoteError.
	Code uint16
	// Payload is the answer, or the text of the error.
	Payload []byte
}

func responseFields(f *calls.Fields, r *response) {
	calls.Uint(f, &r.Outcome)
	calls.Uint(f, &r.Code)
	calls.Bytes(f, &r.Payload)
}

// Via returns the broker through which to call another, or "" for a direct call. It must not block.
type Via func(to raft.ServerAddress) raft.ServerAddress

// Peers implements calls.Peers. Only the methods that are registered with it can be relayed.
type Peers struct {
	direct   calls.Peers
	via      Via
	handlers sync.Map // transport.Method -> transport.Handler
}

// New returns Peers that also relay the calls of other brokers.
func New(direct calls.Peers, via Via) *Peers {
	p := &Peers{direct: direct, via: via}
	methodRelay.HandleFrom(direct, p.onRelay)
	methodDeliver.Handle(direct, p.onDeliver)
	return p
}

// Handle implements calls.Peers.
func (p *Peers) Handle(m transport.Method, h transport.Handler) {
	p.direct.Handle(m, h)
	p.handlers.Store(m, h)
}

// Call implements calls.Peers. Its errors are those of transport.Call, and say as much about the call's execution.
func (p *Peers) Call(ctx context.Context, to raft.ServerAddress, m transport.Method, payload []byte) ([]byte, error) {
	via := p.via(to)
	if via == "" {
		return p.direct.Call(ctx, to, m, payload)
	}
	resp, err := methodRelay.Call(ctx, p.direct, via, request{to, m, payload})
	if err != nil && ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if err != nil {
		resp = lost(err)
	}
	switch resp.Outcome {
	case answered:
		return resp.Payload, nil
	case failed:
		return nil, &transport.RemoteError{Code: resp.Code, Text: string(resp.Payload)}
	case noHandler:
		return nil, transport.ErrNoHandler
	case notExecuted: // the link may still work in this direction
		return p.direct.Call(ctx, to, m, payload)
	case tooLarge:
		return nil, transport.ErrTooLarge
	}
	return nil, fmt.Errorf("%w: %s", transport.ErrConnLost, resp.Payload)
}

func (p *Peers) onRelay(ctx context.Context, from raft.ServerAddress, req request) (response, error) {
	resp, err := methodDeliver.Call(ctx, p.direct, req.Peer, request{from, req.Method, req.Payload})
	if err != nil {
		return lost(err), nil
	}
	return resp, nil
}

func (p *Peers) onDeliver(ctx context.Context, req request) (response, error) {
	found, _ := p.handlers.Load(req.Method)
	handler, _ := found.(transport.Handler)
	if handler == nil {
		return response{Outcome: noHandler}, nil
	}
	answer, err := handler(ctx, req.Peer, req.Payload)
	if err == nil {
		return response{Payload: answer}, nil
	}
	resp := response{Outcome: failed, Payload: []byte(err.Error())}
	if remote, ok := errors.AsType[*transport.RemoteError](err); ok {
		resp.Code = remote.Code
	}
	return resp, nil
}

// lost describes a failure on the way. It keeps only the error's text, or the caller could take a refused connection
// to the third broker for the end of the destination. A broker of an older release has no handler for the relay.
func lost(err error) response {
	harmless := []error{transport.ErrUnreachable, transport.ErrBusy, transport.ErrNoHandler}
	if slices.ContainsFunc(harmless, func(kind error) bool { return errors.Is(err, kind) }) {
		return response{Outcome: notExecuted}
	}
	if errors.Is(err, transport.ErrTooLarge) {
		return response{Outcome: tooLarge}
	}
	return response{Outcome: unknown, Payload: []byte(err.Error())}
}
