package store

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/partition/transport"
)

const (
	attemptTimeout = 5 * time.Second
	// requestTimeout limits a request with all its attempts.
	requestTimeout = 10 * time.Second
	// maxReplyBytes is below the largest frame between brokers.
	maxReplyBytes = 60 << 20
)

// The calls to the leader.
var (
	callRegister    = newCall(peercall.SchemasRegister, (*request).register)
	callLookup      = newCall(peercall.SchemasLookup, (*request).lookup)
	callCheck       = newCall(peercall.SchemasCheck, (*request).check)
	callSchema      = newCall(peercall.SchemasSchema, query((*space).getSchema))
	callVersion     = newCall(peercall.SchemasVersion, query((*space).getVersion))
	callReferrers   = newCall(peercall.SchemasReferrers, query((*space).liveReferrers))
	callSubjects    = newCall(peercall.SchemasSubjects, query((*space).listSubjects))
	callList        = newCall(peercall.SchemasList, query((*space).listSchemas))
	callDelete      = newCall(peercall.SchemasDelete, update((*space).delete, (*schemas.DeleteRequest).Target))
	callConfig      = newCall(peercall.SchemasConfig, query((*space).getConfig))
	callAlterConfig = newCall(peercall.SchemasAlterConfig,
		update((*space).alterConfig, (*schemas.AlterConfigRequest).Target))
	callRefresh = newCall(peercall.SchemasRefresh, (*request).refresh)
	callExport  = newCall(peercall.SchemasExport, (*request).export)
	callCopy    = newCall(peercall.SchemasCopy, (*request).copySubject)
	callShare   = newCall(peercall.SchemasShare, (*request).share)
	callClaim   = newCall(peercall.SchemasClaim, (*request).claim)

	allCalls = []interface{ handle(*Registry) }{callRegister, callLookup, callCheck, callSchema, callVersion,
		callReferrers, callSubjects, callList, callDelete, callConfig, callAlterConfig, callRefresh, callExport, callCopy,
		callShare, callClaim}
)

// message carries a request or a reply as JSON, so the names of their fields are part of the protocol.
type message struct {
	tenant tenancy.Key
	nonce  string
	code   schemas.Code // of a refusal, whose text is the body
	body   []byte
}

func messageFields(f *calls.Fields, m *message) {
	calls.String(f, &m.tenant)
	calls.String(f, &m.nonce)
	calls.Int(f, &m.code)
	calls.Bytes(f, &m.body)
}

type call[Req, Resp any] struct {
	method calls.Method[message, message]
	serve  func(*request, Req) (Resp, error)
}

func newCall[Req, Resp any](number transport.Method, serve func(*request, Req) (Resp, error)) call[Req, Resp] {
	method := calls.Method[message, message]{Number: number, Request: messageFields, Response: messageFields}
	return call[Req, Resp]{method, serve}
}

func (c call[Req, Resp]) handle(r *Registry) {
	c.method.Handle(r.route.Peers, route.Coded(r.route, func(ctx context.Context, in message) (message, error) {
		ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
		defer cancel()
		var req Req
		l, err := r.confirmedLeader(ctx)
		if err = cmp.Or(err, json.Unmarshal(in.body, &req)); err != nil {
			return message{}, err
		}
		return encodeReply(c.serve(&request{l, ctx, in.tenant, in.nonce}, req))
	}))
}

func encodeReply(resp any, err error) (out message, _ error) {
	if err == nil {
		out.body, err = json.Marshal(resp)
	}
	if len(out.body) > maxReplyBytes {
		err = schemas.TooLarge.Errorf("the reply exceeds %d MiB: select fewer subjects", maxReplyBytes>>20)
	}
	if code := schemas.CodeOf(err); code != 0 {
		return message{code: code, body: []byte(err.Error())}, nil
	}
	return out, err
}

// ask calls the leader, unless one of the checks has failed. A registry that does not exist answers as an empty one.
func (c call[Req, Resp]) ask(ctx context.Context, r *Registry, req Req, checks ...error) (resp Resp, err error) {
	if err := cmp.Or(checks...); err != nil {
		return resp, err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	in := message{tenant: tenancy.FromContext(ctx), nonce: rand.Text()}
	if r.partition() == nil {
		if _, err := r.route.UpToDate(ctx); err != nil {
			return resp, err
		}
		if r.partition() == nil {
			return c.serve(&request{r.absent(), ctx, in.tenant, in.nonce}, req)
		}
	}
	if in.body, err = json.Marshal(req); err != nil {
		return resp, err
	}
	out, err := r.send(ctx, c.method, in)
	if out.code != 0 {
		err = out.code.Errorf("%s", out.body)
	} else if err == nil {
		err = json.Unmarshal(out.body, &resp)
	}
	return resp, err
}

// askOrCreate is ask for a request that may be the first to store something.
func (c call[Req, Resp]) askOrCreate(ctx context.Context, r *Registry, req Req, checks ...error) (Resp, error) {
	resp, err := c.ask(ctx, r, req, checks...)
	if err == errAbsent {
		return c.ask(ctx, r, req, r.create(ctx))
	}
	return resp, err
}

// send calls the leader until it answers or ctx ends. The nonce makes a change idempotent.
func (r *Registry) send(ctx context.Context, m calls.Method[message, message], in message) (message, error) {
	c := route.LeaderCall{Partition: partitionName, Idempotent: true, AttemptTimeout: attemptTimeout,
		AlsoRetry: route.Retriable}
	out, err := route.CallLeader(ctx, r.route, c, func(ctx context.Context, to raft.ServerAddress) (message, error) {
		return m.Call(ctx, r.route.Peers, to, in)
	})
	if route.Retriable(err) {
		return out, api.Errorf(api.CodeCoordinatorNotAvailable, "the schema registry is unavailable: %v", err)
	}
	return out, err
}
