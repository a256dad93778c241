package peers

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// JSON is a method whose messages are JSON, for calls that are rare and carry nested types. Its value is its number in
// package peercall. The names of the messages' fields are part of the protocol between brokers.
//
// On the wire, a message is one calls.Bytes with the JSON text. An Envelope has further fields in front of that.
type JSON[Req, Resp any] transport.Method

// Envelope is a pointer to a message of which only a part is JSON.
type Envelope interface {
	// Header describes the fields in front of the JSON. Their number can never change.
	Header(*calls.Fields)
	// Body returns a pointer to the JSON part. The header has been decoded by then.
	Body() any
}

// Verbatim is a message or a body that is sent as it is.
type Verbatim []byte

// Call is as calls.Method.Call.
func (m JSON[Req, Resp]) Call(ctx context.Context, p calls.Peers, to raft.ServerAddress, req Req) (Resp, error) {
	var resp Resp
	err := callJSON(ctx, p, to, transport.Method(m), &req, &resp)
	return resp, err
}

// Handle is as calls.Method.Handle.
func (m JSON[Req, Resp]) Handle(p calls.Peers, serve func(context.Context, Req) (Resp, error)) {
	handleJSON(p, transport.Method(m), func() any { return new(Req) }, func(ctx context.Context, req any) (any, error) {
		resp, err := serve(ctx, *req.(*Req))
		return &resp, err
	})
}

func callJSON(ctx context.Context, p calls.Peers, to raft.ServerAddress, number transport.Method, req, resp any) error {
	out, err := marshal(req)
	if err != nil {
		return fmt.Errorf("request of %s: %w", peercall.Name(number), err)
	}
	in, err := framed(number, func() any { return resp }).Call(ctx, p, to, out)
	if err != nil {
		return err
	}
	if err := in.unmarshal(); err != nil {
		return fmt.Errorf("response of broker %s to %s: %w", to, peercall.Name(number), err)
	}
	return nil
}

func handleJSON(
	p calls.Peers, number transport.Method, newRequest func() any, serve func(context.Context, any) (any, error),
) {
	framed(number, newRequest).Handle(p, func(ctx context.Context, in frame) (frame, error) {
		if err := in.unmarshal(); err != nil {
			return frame{}, api.Errorf(api.CodeInvalidRequest, "request of %s: %w", peercall.Name(number), err)
		}
		resp, err := serve(ctx, in.message)
		if err != nil {
			return frame{}, err
		}
		return marshal(resp)
	})
}

// frame is a pointer to a message, and the text of its JSON part.
type frame struct {
	message any
	text    []byte
}

// framed returns the method that carries frames. incoming supplies the message of a frame that is being decoded.
func framed(number transport.Method, incoming func() any) calls.Method[frame, frame] {
	fields := func(f *calls.Fields, fr *frame) {
		if fr.message == nil {
			fr.message = incoming()
		}
		if e, ok := fr.message.(Envelope); ok {
			e.Header(f)
		}
		calls.Bytes(f, &fr.text)
	}
	return calls.Method[frame, frame]{Number: number, Request: fields, Response: fields}
}

func bodyOf(message any) any {
	if e, ok := message.(Envelope); ok {
		return e.Body()
	}
	return message
}

func marshal(message any) (frame, error) {
	body := bodyOf(message)
	if text, ok := body.(*Verbatim); ok {
		return frame{message, *text}, nil
	}
	// A pointer would also select the MarshalJSON methods that have pointer receivers, and change the text.
	text, err := json.Marshal(reflect.ValueOf(body).Elem().Interface())
	return frame{message, text}, err
}

func (fr frame) unmarshal() error {
	body := bodyOf(fr.message)
	if text, ok := body.(*Verbatim); ok {
		*text = fr.text
		return nil
	}
	return json.Unmarshal(fr.text, body)
}
