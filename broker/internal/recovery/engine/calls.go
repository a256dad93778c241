package engine

import (
	"context"
	"errors"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/peers"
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

const (
	methodProbe   peers.JSON[[]api.BrokerID, probe]           = peercall.RecoveryProbe
	methodSurvey  peers.JSON[surveyRequest, survey]           = peercall.RecoverySurvey
	methodBan     peers.JSON[banRequest, struct{}]            = peercall.RecoveryBan
	methodPrepare peers.JSON[prepareRequest, recovery.Report] = peercall.RecoveryPrepare
)

func (e *Engine) handleCalls() {
	methodProbe.Handle(e.route.Peers, e.onProbe)
	methodSurvey.Handle(e.route.Peers, e.onSurvey)
	methodBan.Handle(e.route.Peers, e.onBan)
	methodPrepare.Handle(e.route.Peers, e.prepare)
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
	for _, a := range peers.AskAll(ctx, e.route.Peers, methodProbe, lost, e.route.CallTimeout, nil) {
		if errors.Is(a.Err, transport.ErrNoHandler) {
			return p, errOldRelease(a.Broker)
		}
		if a.Err == nil {
			p.Reaches = append(p.Reaches, a.Response.Member)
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
