// Package calls is how brokers ask one another: typed methods over the connections of partition/transport.
//
// A Method is declared once, with its number and what its request and response consist of; the broker that answers
// registers a handler, and the others Call it. Where many goroutines ask the same brokers all the time, Batches has
// their questions travel together.
package calls

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// Peers are the brokers of the cluster, this one included. *transport.Transport implements it.
type Peers interface {
	Call(ctx context.Context, to raft.ServerAddress, m transport.Method, payload []byte) ([]byte, error)
	Handle(m transport.Method, h transport.Handler)
}

// Method is something that brokers ask one another.
type Method[Req, Resp any] struct {
	// Number is never used for another method. The broker's own numbers are listed in internal/base/peercall.
	Number transport.Method
	// Request and Response describe the two messages; see Fields.
	Request  func(*Fields, *Req)
	Response func(*Fields, *Resp)
}

// Nothing describes a message without fields.
func Nothing(*Fields, *struct{}) {}

// answer is the response, or why there is none.
type answer[Resp any] struct {
	resp Resp
	err  *api.Error
}

func (m Method[Req, Resp]) answer(f *Fields, a *answer[Resp]) {
	if Optional(f, &a.err, Error); a.err == nil {
		m.Response(f, &a.resp)
	}
}

// Handle has serve answer the method. An error reaches the caller as an *api.Error, with the code that it has here.
func (m Method[Req, Resp]) Handle(p Peers, serve func(context.Context, Req) (Resp, error)) {
	m.HandleFrom(p, func(ctx context.Context, _ raft.ServerAddress, req Req) (Resp, error) { return serve(ctx, req) })
}

// HandleFrom is Handle for methods that depend on who is asking.
func (m Method[Req, Resp]) HandleFrom(p Peers, serve func(context.Context, raft.ServerAddress, Req) (Resp, error)) {
	p.Handle(m.Number, func(ctx context.Context, from raft.ServerAddress, payload []byte) ([]byte, error) {
		answer := func(ctx context.Context, req Req) (Resp, error) { return serve(ctx, from, req) }
		return m.serve(ctx, payload, answer), nil
	})
}

// serve returns an encoded answer.
func (m Method[Req, Resp]) serve(
	ctx context.Context, payload []byte, serve func(context.Context, Req) (Resp, error),
) []byte {
	var req Req
	var a answer[Resp]
	err := decode(payload, &req, m.Request)
	if err != nil {
		err = api.Errorf(api.CodeInvalidRequest, "request of %s: %w", peercall.Name(m.Number), err)
	} else {
		a.resp, err = serve(ctx, req)
	}
	if err != nil && !errors.As(err, &a.err) {
		a.err = api.Errorf(api.CodeInternal, "%w", err)
	}
	return encode(&a, m.answer)
}

// Call asks a broker, which may be this one. An error of the method itself is an *api.Error; others are those of
// transport.Call, which says which of them leave open whether the broker did what it was asked.
func (m Method[Req, Resp]) Call(ctx context.Context, p Peers, to raft.ServerAddress, req Req) (Resp, error) {
	payload, err := p.Call(ctx, to, m.Number, encode(&req, m.Request))
	if err != nil {
		return *new(Resp), fmt.Errorf("calling broker %s (%s): %w", to, peercall.Name(m.Number), err)
	}
	return m.read(to, payload)
}

func (m Method[Req, Resp]) read(to raft.ServerAddress, payload []byte) (Resp, error) {
	var a answer[Resp]
	if err := decode(payload, &a, m.answer); err != nil {
		return *new(Resp), fmt.Errorf("response of broker %s to %s: %w", to, peercall.Name(m.Number), err)
	}
	if a.err != nil {
		return a.resp, a.err
	}
	return a.resp, nil
}
