package engine

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/recovery"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/proto/feature"
)

const (
	// surveyTimeout bounds a broker's look at all of its replicas, and prepareTimeout bounds steps 1 to 3.
	surveyTimeout  = time.Minute
	prepareTimeout = 3 * time.Minute
)

// method is a call between brokers whose messages are JSON. These calls are rare, and carry nested types.
type method[Req, Resp any] transport.Method

const (
	methodProbe   method[[]api.BrokerID, probe]           = peercall.RecoveryProbe
	methodSurvey  method[surveyRequest, survey]           = peercall.RecoverySurvey
	methodBan     method[banRequest, struct{}]            = peercall.RecoveryBan
	methodPrepare method[prepareRequest, recovery.Report] = peercall.RecoveryPrepare
)

func (m method[Req, Resp]) raw() calls.Method[[]byte, []byte] {
	return calls.Method[[]byte, []byte]{Number: transport.Method(m), Request: calls.Bytes, Response: calls.Bytes}
}

func (m method[Req, Resp]) handle(e *Engine, serve func(context.Context, Req) (Resp, error)) {
	m.raw().Handle(e.route.Peers, func(ctx context.Context, data []byte) ([]byte, error) {
		var req Req
		if err := json.Unmarshal(data, &req); err != nil {
			return nil, err
		}
		resp, err := serve(ctx, req)
		if err != nil {
			return nil, err
		}
		return json.Marshal(resp)
	})
}

func (m method[Req, Resp]) call(ctx context.Context, e *Engine, to api.BrokerID, req Req) (resp Resp, err error) {
	data, err := json.Marshal(req)
	if err == nil {
		data, err = m.raw().Call(ctx, e.route.Peers, metadata.ServerAddress(to), data)
	}
	if err == nil {
		err = json.Unmarshal(data, &resp)
	}
	return resp, err
}

// answer is one broker's response, or why there is none.
type answer[Resp any] struct {
	broker api.BrokerID
	resp   Resp
	err    error
}

// callAll asks brokers at the same time, and returns the answers in their order.
func (m method[Req, Resp]) callAll(
	ctx context.Context, e *Engine, timeout time.Duration, brokers []api.BrokerID, req func(api.BrokerID) Req,
) []answer[Resp] {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	answers := make([]answer[Resp], len(brokers))
	var wg sync.WaitGroup
	for i, id := range brokers {
		wg.Go(func() {
			resp, err := m.call(ctx, e, id, req(id))
			answers[i] = answer[Resp]{id, resp, err}
		})
	}
	wg.Wait()
	return answers
}

func (e *Engine) handleCalls() {
	methodProbe.handle(e, e.onProbe)
	methodSurvey.handle(e, e.onSurvey)
	methodBan.handle(e, e.onBan)
	methodPrepare.handle(e, e.prepare)
}

// probe is a broker's description of itself and of its copy of the metadata.
type probe struct {
	Member  metadata.Member
	Levels  feature.Range
	Promise metadata.Promise
	Log     logCopy
	// Reaches are those of the brokers in the request that answer this one.
	Reaches []metadata.Member
}

func (e *Engine) onProbe(ctx context.Context, lost []api.BrokerID) (probe, error) {
	self := e.self()
	p := probe{Member: self, Levels: e.cfg.Levels, Log: logCopy{Member: self,
		ServerID: string(metadata.MemberID(self.Broker, self.Incarnation))}}
	none := func(api.BrokerID) []api.BrokerID { return nil }
	for _, a := range methodProbe.callAll(ctx, e, e.route.CallTimeout, lost, none) {
		if errors.Is(a.err, transport.ErrNoHandler) {
			return p, errOldRelease(a.broker)
		}
		if a.err == nil {
			p.Reaches = append(p.Reaches, a.resp.Member)
		}
	}
	p.Promise = e.cfg.Identity.Promise()
	p.Log.Term, p.Log.LastIndex, p.Log.LastTerm = e.node.Position()
	for _, s := range e.node.Servers() {
		if s.Voter {
			p.Log.Voters = append(p.Log.Voters, string(s.ServerID))
		}
	}
	return p, nil
}

func errOldRelease(id api.BrokerID) error {
	return refusal("broker %d answers, but is still starting or runs a release without 'cluster recover': restart "+
		"every survivor with this release, and keep the lost brokers off", id)
}

// surveyRequest asks for a broker's replicas.
type surveyRequest struct {
	// Current makes the broker first catch up with the metadata, and open the replicas that it assigns.
	Current bool
}

type survey struct {
	Member   metadata.Member
	Holdings []replicas.Holding
}

func (e *Engine) onSurvey(ctx context.Context, req surveyRequest) (survey, error) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	if req.Current {
		if !e.route.Synced() || !e.route.Sync(ctx) {
			return survey{}, errors.New("it has not caught up with the metadata yet")
		}
		if err := e.route.Replicas().AwaitOpen(ctx); err != nil {
			return survey{}, err
		}
	}
	holdings, err := e.route.Replicas().Holdings(ctx)
	return survey{Member: e.self(), Holdings: holdings}, err
}

// banRequest has the arguments of metadata.Node.Ban.
type banRequest struct {
	Lost     []metadata.Member
	From, To metadata.Promise
}

func (e *Engine) onBan(_ context.Context, req banRequest) (struct{}, error) {
	err := e.node.Ban(req.Lost, req.From, req.To)
	if err == nil {
		e.log.Warn("banned lost brokers", "recovery", req.To.ID, "brokers", brokersOf(req.Lost))
		e.cfg.AtStep(StepBanned)
	}
	return struct{}{}, err
}
