package engine

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/peers"
	"github.com/flotilla-log/flotilla/broker/internal/recovery"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// forwardsMax bounds how often a request is forwarded. Each broker may know of one that the broker before did not.
const forwardsMax = 4

type prepareRequest struct {
	recovery.Request
	Forwards int
}

// situation is what a broker has found out in step 1.
type situation struct {
	state *metadata.State
	// hasLeader says that state is current. Otherwise it is what this broker's whole log gives.
	hasLeader bool
	members   []metadata.Member
	probes    []probe // of the brokers that answer, by ID
}

func (s situation) survivors() (ids []api.BrokerID) {
	for _, p := range s.probes {
		ids = append(ids, p.Member.Broker)
	}
	return ids
}

func (s situation) logs() (copies []logCopy) {
	for _, p := range s.probes {
		copies = append(copies, p.Log)
	}
	return copies
}

// bestLog chooses the survivor of the metadata.
func (s situation) bestLog() (logCopy, bool) {
	return best(s.logs(), func(c logCopy) bool {
		return slices.ContainsFunc(s.probes, func(p probe) bool { return p.Promise.Survivor == c.Member })
	})
}

// prepare takes step 1, and for an execution steps 2 and 3, here or on the broker with the best metadata.
func (e *Engine) prepare(ctx context.Context, req prepareRequest) (recovery.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	report, forwardTo, err := e.prepareHere(ctx, req.Request)
	if err != nil || forwardTo == api.NoBroker {
		return report, err
	}
	if req.Forwards >= forwardsMax {
		return report, retriable("the survivors do not agree yet on the best copy of the metadata")
	}
	req.Forwards++
	report, err = methodPrepare.Call(ctx, e.route.Peers, metadata.ServerAddress(forwardTo), req)
	if _, answered := errors.AsType[*api.Error](err); err != nil && !answered {
		err = retriable("broker %d, which has the best copy of the metadata: %v", forwardTo, err)
	}
	return report, err
}

func (e *Engine) prepareHere(
	ctx context.Context, req recovery.Request,
) (report recovery.Report, forwardTo api.BrokerID, err error) {
	select {
	case e.turn <- struct{}{}:
		defer func() { <-e.turn }()
	case <-ctx.Done():
		return report, api.NoBroker, retriable("broker %d is busy with another recovery", e.route.ID)
	}
	s, err := e.look(ctx, req.Lost)
	if err != nil {
		return report, api.NoBroker, err
	}
	if !s.hasLeader {
		c, found := s.bestLog()
		if !found {
			return report, api.NoBroker, refusal("no broker that answers has a copy of the metadata: restore a backup")
		}
		if c.Member != e.self() {
			return report, c.Member.Broker, nil
		}
	}
	report, err = e.planAndBegin(ctx, s, req)
	return report, api.NoBroker, err
}

// look gets the best metadata that this broker has, and probes every broker that it knows of.
func (e *Engine) look(ctx context.Context, named []api.BrokerID) (s situation, err error) {
	s.hasLeader = e.node.Leader() != api.NoBroker && e.route.Sync(ctx)
	s.state = e.node.Latest()
	if !s.hasLeader {
		if s.state, err = e.node.Preview(); err != nil {
			return s, retriable("broker %d: %v", e.route.ID, err)
		}
	}
	s.members = membersOf(s.state, e.node.Servers())
	s.probes, err = e.probeAll(ctx, s, named)
	return s, err
}

func (e *Engine) probeAll(ctx context.Context, s situation, named []api.BrokerID) (probes []probe, _ error) {
	ids := slices.Concat(brokersOf(s.members), slices.Collect(maps.Keys(s.state.Brokers)), e.cfg.Gossiping(), named)
	slices.Sort(ids)
	for _, a := range peers.AskAll(ctx, e.route.Peers, methodProbe, slices.Compact(ids), 2*e.route.CallTimeout, named) {
		switch {
		case errors.Is(a.Err, transport.ErrNoHandler):
			return nil, errOldRelease(a.Broker)
		case api.CodeOf(a.Err) == api.CodePolicyViolation:
			return nil, a.Err
		case a.Err != nil || s.state.IsLost(a.Response.Member):
		case a.Response.Levels.Check(max(s.state.Level, feature.Recovery)) != nil:
			return nil, errOldRelease(a.Broker)
		default:
			probes = append(probes, a.Response)
		}
	}
	return probes, nil
}

func (e *Engine) planAndBegin(ctx context.Context, s situation, req recovery.Request) (none recovery.Report, _ error) {
	if s.state.ClusterID == "" || s.state.AwaitsRestore() {
		return none, refusal("the cluster has never served clients: start all brokers again with empty data directories")
	}
	lost, err := lostMembers(s.state, s.members, req.Lost, s.probes)
	if err != nil {
		return none, err
	}
	if err := checkSilent(s.state, lost, e.cfg.SeemsAlive); err != nil {
		return none, err
	}
	if !s.hasLeader && electable(s.logs()) {
		return none, retriable("the metadata has a majority, and has yet to elect a leader")
	}
	held, err := e.surveyAll(ctx, s.survivors(), surveyRequest{})
	if err != nil {
		return none, err
	}
	plan := &metadata.Recovery{Phase: recovery.Planned, Lost: lost, RecreateEmpty: req.RecreateEmpty,
		MetadataForced: !s.hasLeader, MetadataSurvivor: e.route.ID, PreviousLevel: s.state.Level,
		Partitions: held.plan(s.state, req.RecreateEmpty)}
	_, plan.MetadataIndex, _ = e.node.Position()
	if covers(s.state, plan) {
		return reportOf(s.state, s.state.Recovery), nil
	}
	plan.ID = planID(s.state, plan)
	if req.Execute {
		err = e.begin(ctx, s, plan, held.unknown(s.state))
	}
	return planReport(s.state, plan, held.doubts(plan.Partitions)), err
}

func (e *Engine) surveyAll(ctx context.Context, brokers []api.BrokerID, req surveyRequest) (holdings, error) {
	var surveys []survey
	for _, a := range peers.AskAll(ctx, e.route.Peers, methodSurvey, brokers, surveyTimeout, req) {
		if a.Err != nil {
			return holdings{}, retriable("broker %d has not listed its replicas: %v", a.Broker, a.Err)
		}
		surveys = append(surveys, a.Response)
	}
	return holdingsOf(surveys), nil
}

// begin takes steps 2 and 3. A crash in between leaves bans, which the next attempt stores again.
func (e *Engine) begin(ctx context.Context, s situation, plan *metadata.Recovery, unknown []transport.GroupID) error {
	promise := metadata.Promise{ID: plan.ID, Survivor: e.self()}
	if err := e.banAll(ctx, s, plan.Lost, promise); err != nil {
		return err
	}
	e.cfg.AtStep(StepAllBanned)
	cmd := &metadata.BeginRecovery{ID: plan.ID, TimeMs: e.cfg.Now().UnixMilli(), Lost: plan.Lost,
		RecreateEmpty: plan.RecreateEmpty, MetadataForced: plan.MetadataForced, MetadataSurvivor: plan.MetadataSurvivor,
		MetadataIndex: plan.MetadataIndex, Unknown: unknown}
	var err error
	if plan.MetadataForced {
		err = e.forceMetadata(ctx, s, promise, cmd)
	} else {
		_, err = e.node.Propose(ctx, cmd)
	}
	if err != nil {
		return retriable("beginning recovery %s: %v", plan.ID, err)
	}
	e.log.Warn("began a recovery", "recovery", plan.ID, "lost", brokersOf(plan.Lost),
		"metadata-forced", plan.MetadataForced)
	e.cfg.AtStep(StepBegun)
	return nil
}

func (e *Engine) banAll(ctx context.Context, s situation, lost []metadata.Member, promise metadata.Promise) error {
	survivors := s.survivors()
	request := func(id api.BrokerID) banRequest {
		return banRequest{Lost: lost, From: s.probes[slices.Index(survivors, id)].Promise, To: promise}
	}
	for _, a := range peers.AskEach(ctx, e.route.Peers, methodBan, survivors, 2*e.route.CallTimeout, request) {
		if a.Err != nil {
			return retriable("broker %d has not stored the ban: %v", a.Broker, a.Err)
		}
	}
	return nil
}

// forceMetadata probes the survivors again, because only the bans have made sure that their logs stand still.
func (e *Engine) forceMetadata(
	ctx context.Context, before situation, promise metadata.Promise, cmd *metadata.BeginRecovery,
) error {
	var now situation
	for _, a := range peers.AskAll(ctx, e.route.Peers, methodProbe, before.survivors(), e.route.CallTimeout, nil) {
		if a.Err != nil {
			return a.Err
		}
		if a.Response.Promise != promise {
			return metadata.ErrOtherRecovery
		}
		now.probes = append(now.probes, a.Response)
	}
	c, _ := now.bestLog()
	if c.Member != e.self() || c.LastIndex != cmd.MetadataIndex || electable(now.logs()) {
		return errors.New("the metadata has changed since the plan")
	}
	return e.node.Force(ctx, forcedTerm(0, now.logs()), cmd)
}
