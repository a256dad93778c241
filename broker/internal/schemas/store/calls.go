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
	"github.com/flotilla-log/flotilla/broker/internal/peers"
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

// header precedes the JSON of a request or a reply.
type header struct {
	tenant tenancy.Key
	nonce  string
	code   schemas.Code // of a refusal, whose text is the body
}

func (h *header) Header(f *calls.Fields) {
	calls.String(f, &h.tenant)
	calls.String(f, &h.nonce)
	calls.Int(f, &h.code)
}

// message is a request or a reply. It is a peers.Envelope.
type message[T any] struct {
	header
	value T
	// text takes the place of value in a refusal, and in a reply that the leader has encoded to check its size.
	text peers.Verbatim
}

func (m *message[T]) Body() any {
	if m.code != 0 || m.text != nil {
		return &m.text
	}
	return &m.value
}

type call[Req, Resp any] struct {
	method peers.JSON[message[Req], message[Resp]]
	serve  func(*request, Req) (Resp, error)
}

func newCall[Req, Resp any](number transport.Method, serve func(*request, Req) (Resp, error)) call[Req, Resp] {
	return call[Req, Resp]{peers.JSON[message[Req], message[Resp]](number), serve}
}

func (c call[Req, Resp]) handle(r *Registry) {
	c.method.Handle(r.route.Peers, func(ctx context.Context, in message[Req]) (out message[Resp], err error) {
		out.code, out.text, err = r.answer(ctx, in.header, func(q *request) (any, error) { return c.serve(q, in.value) })
		return out, r.route.Error(err, nil)
	})
}

// answer serves a request at the leader, and returns the code and the text of the reply.
func (r *Registry) answer(
	ctx context.Context, h header, serve func(*request) (any, error),
) (schemas.Code, []byte, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	l, err := r.confirmedLeader(ctx)
	if err != nil {
		return 0, nil, err
	}
	return encodeReply(serve(&request{l, ctx, h.tenant, h.nonce}))
}

func encodeReply(resp any, err error) (_ schemas.Code, text []byte, _ error) {
	if err == nil {
		text, err = json.Marshal(resp)
	}
	if len(text) > maxReplyBytes {
		err = schemas.TooLarge.Errorf("the reply exceeds %d MiB: select fewer subjects", maxReplyBytes>>20)
	}
	if code := schemas.CodeOf(err); code != 0 {
		return code, []byte(err.Error()), nil
	}
	return 0, text, err
}

// ask calls the leader, unless one of the checks has failed. A registry that does not exist answers as an empty one.
func (c call[Req, Resp]) ask(ctx context.Context, r *Registry, req Req, checks ...error) (resp Resp, err error) {
	if err := cmp.Or(checks...); err != nil {
		return resp, err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	in := message[Req]{header: header{tenant: tenancy.FromContext(ctx), nonce: rand.Text()}, value: req}
	if r.partition() == nil {
		if _, err := r.route.UpToDate(ctx); err != nil {
			return resp, err
		}
		if r.partition() == nil {
			return c.serve(&request{r.absent(), ctx, in.tenant, in.nonce}, req)
		}
	}
	var out message[Resp]
	err = r.send(ctx, func(ctx context.Context, to raft.ServerAddress) (err error) {
		out, err = c.method.Call(ctx, r.route.Peers, to, in)
		return err
	})
	if out.code != 0 {
		err = out.code.Errorf("%s", out.text)
	}
	return out.value, err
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
func (r *Registry) send(ctx context.Context, attempt func(context.Context, raft.ServerAddress) error) error {
	c := route.LeaderCall{Partition: partitionName, Idempotent: true, AttemptTimeout: attemptTimeout,
		AlsoRetry: route.Retriable}
	_, err := route.CallLeader(ctx, r.route, c, func(ctx context.Context, to raft.ServerAddress) (struct{}, error) {
		return struct{}{}, attempt(ctx, to)
	})
	if route.Retriable(err) {
		return api.Errorf(api.CodeCoordinatorNotAvailable, "the schema registry is unavailable: %v", err)
	}
	return err
}
