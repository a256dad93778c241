package metadata

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// What the members of the metadata group ask one another.
var (
	// methodPropose hands an encoded command to the group's leader.
	methodPropose = method[[]byte, proposeReply]{inJSON: peercall.MetadataProposeJSON,
		Method: calls.Method[[]byte, proposeReply]{
			Number: peercall.MetadataPropose, Request: calls.Bytes, Response: proposeReplyFields}}
	// methodProgress asks a member how far it has applied the log, and the leader how far it is committed.
	methodProgress = method[progressRequest, progressReply]{inJSON: peercall.MetadataProgressJSON,
		Method: calls.Method[progressRequest, progressReply]{
			Number: peercall.MetadataProgress, Request: progressRequestFields, Response: progressReplyFields}}
	// methodPledge asks a broker for its promise to be bootstrapped with a certain set of brokers as a certain cluster.
	methodPledge = method[pledgeMessage, pledgeReply]{inJSON: peercall.MetadataPledgeJSON,
		Method: calls.Method[pledgeMessage, pledgeReply]{
			Number: peercall.MetadataPledge, Request: pledgeMessageFields, Response: pledgeReplyFields}}
	// methodBootstrap tells a pledged broker to begin.
	methodBootstrap = method[pledgeMessage, pledgeReply]{inJSON: peercall.MetadataBootstrapJSON,
		Method: calls.Method[pledgeMessage, pledgeReply]{
			Number: peercall.MetadataBootstrap, Request: pledgeMessageFields, Response: pledgeReplyFields}}
)

// method is a calls.Method that older brokers have in JSON only, by another number. They go on asking so, and are
// asked so when they do not know the method: before a broker has joined, it knows no feature level to go by. All of
// that can go once feature.Oldest is above 2.
type method[Req, Resp any] struct {
	calls.Method[Req, Resp]
	inJSON transport.Method
}

// proposeReply answers methodPropose.
type proposeReply struct {
	Outcome outcome `json:"outcome"`
	// NotProposed says why the command certainly was not proposed.
	NotProposed string `json:"not_proposed,omitempty"`
}

func proposeReplyFields(f *calls.Fields, r *proposeReply) {
	calls.Part(f, &r.Outcome, outcomeFields)
	calls.String(f, &r.NotProposed)
}

func outcomeFields(f *calls.Fields, o *outcome) {
	calls.Part(f, &o.Result, resultFields)
	calls.Bool(f, &o.Failed)
	calls.Int(f, &o.Code)
	calls.String(f, &o.Message)
}

func resultFields(f *calls.Fields, r *Result) {
	calls.Uint(f, &r.Index)
	calls.Int(f, &r.FirstProducerID)
	calls.Int(f, &r.Skipped)
	calls.List(f, &r.Failures, func(f *calls.Fields, p *PartFailure) {
		calls.Int(f, &p.Part)
		calls.Int(f, &p.Code)
		calls.String(f, &p.Message)
	})
}

// progressRequest asks; Barrier only the leader can answer.
type progressRequest struct {
	Barrier bool `json:"barrier"`
}

func progressRequestFields(f *calls.Fields, r *progressRequest) { calls.Bool(f, &r.Barrier) }

type progressReply struct {
	// Applied is the index of the last command in the state machine, LastIndex that of the last entry in the log.
	Applied   uint64 `json:"applied"`
	LastIndex uint64 `json:"last_index"`
	ServerID  string `json:"server_id"`
	// Error says why there is no barrier.
	Error string `json:"error,omitempty"`
}

func progressReplyFields(f *calls.Fields, r *progressReply) {
	calls.Uint(f, &r.Applied)
	calls.Uint(f, &r.LastIndex)
	calls.String(f, &r.ServerID)
	calls.String(f, &r.Error)
}

func pledgeMessageFields(f *calls.Fields, m *pledgeMessage) {
	calls.String(f, &m.Pledge.ClusterID)
	calls.List(f, &m.Pledge.Set, calls.Int)
	calls.Int(f, &m.Pledge.Level)
	calls.List(f, &m.Founders, func(f *calls.Fields, one *Founder) {
		calls.Int(f, &one.Broker)
		calls.String(f, &one.Incarnation)
	})
}

func pledgeReplyFields(f *calls.Fields, r *pledgeReply) {
	calls.String(f, &r.Incarnation)
	calls.String(f, &r.Refused)
}

func (n *Node) handle() {
	t := n.cfg.Transport
	methodPropose.handle(t, n.servePropose)
	methodProgress.handle(t, n.serveProgress)
	methodReadIndex.Handle(t, n.serveReadIndex)
	methodPledge.handle(t, n.servePledge)
	methodBootstrap.handle(t, n.serveBootstrap)
}

// handle answers the method in both forms.
func (m method[Req, Resp]) handle(p calls.Peers, serve func(context.Context, raft.ServerAddress, Req) (Resp, error)) {
	m.HandleFrom(p, serve)
	p.Handle(m.inJSON, func(ctx context.Context, from raft.ServerAddress, payload []byte) ([]byte, error) {
		var req Req
		if command, ok := any(&req).(*[]byte); ok {
			*command = payload
		} else if err := json.Unmarshal(payload, &req); err != nil {
			return nil, fmt.Errorf("%w: request of %s: %w", ErrMalformed, peercall.Name(m.inJSON), err)
		}
		resp, err := serve(ctx, from, req)
		if err != nil {
			return nil, err
		}
		return json.Marshal(resp)
	})
}

// ask calls the method on another broker, in the form that it knows. The error is errNotProposed if the broker
// certainly never got the call.
func (m method[Req, Resp]) ask(ctx context.Context, p calls.Peers, to raft.ServerAddress, req Req) (Resp, error) {
	resp, err := m.Call(ctx, p, to, req)
	if errors.Is(err, transport.ErrNoHandler) {
		resp, err = m.askInJSON(ctx, p, to, req)
	}
	if err != nil {
		return resp, fmt.Errorf("broker %s: %w", to, notProposed(withoutCode(err)))
	}
	return resp, nil
}

// withoutCode drops the code of a peer's error, which is about the call and not about what the call was made for.
func withoutCode(err error) error {
	if e := (*api.Error)(nil); errors.As(err, &e) {
		return errors.New(e.Error())
	}
	return err
}

func (m method[Req, Resp]) askInJSON(
	ctx context.Context, p calls.Peers, to raft.ServerAddress, req Req,
) (resp Resp, err error) {
	payload, raw := any(req).([]byte)
	if !raw {
		if payload, err = json.Marshal(req); err != nil {
			return resp, err
		}
	}
	data, err := p.Call(ctx, to, m.inJSON, payload)
	if err != nil {
		return resp, err
	}
	if err := json.Unmarshal(data, &resp); err != nil {
		return resp, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return resp, nil
}

func (n *Node) servePropose(ctx context.Context, _ raft.ServerAddress, command []byte) (proposeReply, error) {
	if n.ctx.Err() != nil {
		return proposeReply{NotProposed: ErrClosed.Error()}, nil
	}
	_, decoded, err := decodeCommand(command)
	if errors.Is(err, ErrMalformed) {
		return proposeReply{}, err
	}
	ctx, cancel := n.serving(ctx)
	defer cancel()
	o, err := n.applyForwarded(ctx, decoded, command)
	if errors.Is(err, errNotProposed) {
		return proposeReply{NotProposed: err.Error()}, nil
	}
	return proposeReply{Outcome: o}, err
}

// serving bounds a handler by the caller's time and the node's life.
func (n *Node) serving(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	stop := context.AfterFunc(n.ctx, cancel)
	return ctx, func() { stop(); cancel() }
}

func (n *Node) serveProgress(ctx context.Context, _ raft.ServerAddress, req progressRequest) (progressReply, error) {
	ctx, cancel := n.serving(ctx)
	defer cancel()
	p := progressReply{Applied: n.fsm.index.Load(), LastIndex: n.raft.LastIndex(), ServerID: string(n.serverID())}
	if req.Barrier {
		index, err := n.barrier(ctx)
		if err != nil {
			p.Error = err.Error()
		}
		p.Applied = index
	}
	return p, nil
}

func (n *Node) progress(ctx context.Context, to raft.ServerAddress, barrier bool) (progressReply, error) {
	p, err := methodProgress.ask(ctx, n.cfg.Transport, to, progressRequest{Barrier: barrier})
	if err == nil && p.Error != "" {
		err = fmt.Errorf("broker %s: %s", to, p.Error)
	}
	return p, err
}

// notProposed marks the transport's errors that mean that the peer never got the call.
func notProposed(err error) error {
	for _, certain := range []error{
		transport.ErrUnreachable, transport.ErrBusy, transport.ErrNoHandler, transport.ErrTooLarge,
	} {
		if errors.Is(err, certain) {
			return fmt.Errorf("%w: %w", errNotProposed, err)
		}
	}
	return err
}
