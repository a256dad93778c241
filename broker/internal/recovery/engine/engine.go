// Package engine recovers a cluster from a lost quorum, on an operator's command.
//
// # The problem
//
// A Raft group that has lost most of its voters for good can neither elect a leader nor change its configuration,
// although a survivor may hold nearly everything. The way out breaks Raft's rules: one survivor declares itself the
// only voter. That is safe only if the lost voters never take part again, and if no second survivor does the same.
//
// # The steps
//
// The survivor with the best copy of the metadata takes the first three steps (prepare.go). Any other broker forwards
// the request to it.
//
//  1. Plan. It asks all brokers who they are, whom they reach and where their logs end. It replays its own log of the
//     metadata, because after a restart without a quorum it has applied only a snapshot.
//  2. Ban. Every survivor stores the recovery's ID, the chosen survivor and the lost data directories in broker.json.
//  3. Force the metadata, if it has no majority: metadata.BeginRecovery and a configuration with one voter are appended
//     to the chosen log. With a majority, that command is proposed as usual.
//
// From then on the metadata has the record, and the controller continues without the operator (drive.go).
//
//  4. Force the partitions. The controller plans again from current metadata, and proposes metadata.ForcePartitions.
//     Each chosen replica sees that in its broker's metadata, and appends its own configuration.
//  5. Reconcile. The cluster takes a new token for the object store, and Config.Reconcile adapts dependent state.
//  6. Finish. Ordinary repair adds replicas when there are brokers for them.
//
// # Invariants
//
//  1. Nothing changes while a survivor reaches a broker that is named as lost, or while a broker that is not named does
//     not answer. A broker with a new data directory is not the lost one, even if it has the same ID.
//  2. A group in which a survivor can be elected is left alone. That is decided by the configurations in the logs,
//     since the metadata may lag behind a move.
//  3. The chosen log has the highest last term, and then the highest index. All of it is kept, because its uncommitted
//     tail may have been acknowledged.
//  4. All survivors have banned the lost data directories before any group is forced. They refuse them in the gossip
//     and at every connection, and a lost broker that is refused stops. The controller bans a data directory that
//     forced metadata has Forgotten when it returns.
//  5. At most one survivor of a group is forced. For the metadata, all survivors have promised it to one broker. For a
//     partition, the metadata names one replica. Among equal logs, an earlier choice stands, with its term.
//  6. A forced term is termJump above every term that the survivors know, so leader epochs never repeat.
//  7. Forced metadata deletes nothing. Its first command pauses retention and keeps the replicas that it does not know.
//  8. A forced partition's move ends, and its survivor becomes the preferred leader.
//  9. Every step can be repeated. Before step 3 is stored the operator repeats the command, and afterwards any
//     controller continues from the record.
//  10. No copy that a plan can choose is deleted before the end, and the corrupt copies stay afterwards.
//  11. The report never says that a forced partition has lost nothing (doubt.go).
package engine

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/recovery"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// termJump exceeds the number of elections that the lost brokers can have held without the survivors.
const termJump = 10_000

// The points between the steps, for Config.AtStep.
const (
	StepBanned         = "banned" // on each survivor
	StepAllBanned      = "all banned"
	StepBegun          = "begun"
	StepAssigned       = "partitions assigned"
	StepPartitionsLead = "partitions forced"
	StepReconciled     = "reconciled"
)

// Config connects an Engine to its broker.
type Config struct {
	Identity *metadata.Identity
	Levels   feature.Range
	Now      func() time.Time
	// Gossiping lists the brokers that the gossip shows as alive.
	Gossiping func() []api.BrokerID
	// SeemsAlive reports whether the gossip shows a data directory as alive, and its connections have not failed.
	SeemsAlive func(metadata.Member) bool
	// TakeStore replaces the token in the object store, which fences any other cluster with this one's ID.
	TakeStore func(context.Context) error
	// Reconcile adapts dependent state once the forced partitions have leaders. It is repeated until it succeeds.
	Reconcile func(context.Context, *metadata.Recovery) (findings []string, err error)
	// AtStep, unless it is nil, is called between the steps.
	AtStep func(step string)
}

// Engine is one broker's part in recoveries. It starts no goroutine that outlives a call.
type Engine struct {
	route *route.Router
	node  *metadata.Node
	cfg   Config
	log   hclog.Logger
	turn  chan struct{} // is full while this broker takes steps 1 to 3
}

// New returns an Engine that answers other brokers. The broker's replicas must be open.
func New(r *route.Router, cfg Config) *Engine {
	if cfg.AtStep == nil {
		cfg.AtStep = func(string) {}
	}
	e := &Engine{route: r, node: r.Metadata, cfg: cfg, log: r.Logger.Named("recovery"), turn: make(chan struct{}, 1)}
	e.handleCalls()
	return e
}

func (e *Engine) self() metadata.Member {
	return metadata.Member{Broker: e.route.ID, Incarnation: e.cfg.Identity.Incarnation()}
}

// Recover implements recovery.Operations.
func (e *Engine) Recover(ctx context.Context, req recovery.Request) (recovery.Report, error) {
	req.Lost = slices.Compact(slices.Sorted(slices.Values(req.Lost)))
	if len(req.Lost) == 0 || len(req.Lost) > recovery.LostMax || req.Lost[0] < 0 {
		return recovery.Report{}, api.Errorf(api.CodeInvalidRequest, "name from 1 to %d lost brokers by their IDs",
			recovery.LostMax)
	}
	report, err := e.prepare(ctx, prepareRequest{Request: req})
	if err != nil || !req.Execute || report.FinishedMs != 0 {
		return report, err
	}
	return e.awaitEnd(ctx, report.ID)
}

// awaitEnd returns the report once this broker's metadata shows the end of a recovery.
func (e *Engine) awaitEnd(ctx context.Context, id string) (recovery.Report, error) {
	for seen := false; ; {
		changed, s := e.node.Changed(), e.node.Latest()
		ours := s.Recovery != nil && s.Recovery.ID == id
		if ours && !s.Recovery.Unfinished() {
			return reportOf(s, s.Recovery), nil
		}
		if seen && !ours {
			return recovery.Report{}, refusal("recovery %s has taken over from recovery %s", s.Recovery.ID, id)
		}
		seen = ours
		select {
		case <-changed:
		case <-ctx.Done():
			return recovery.Report{}, api.Errorf(api.CodeRequestTimedOut,
				"recovery %s continues: repeat the command to get its report", id)
		case <-e.route.Context.Done():
			return recovery.Report{}, api.Errorf(api.CodeShuttingDown, "broker %d is shutting down", e.route.ID)
		}
	}
}

func refusal(format string, args ...any) error {
	return api.Errorf(api.CodePolicyViolation, format, args...)
}

func retriable(format string, args ...any) error {
	return api.Errorf(api.CodeLeaderNotAvailable, format, args...)
}
