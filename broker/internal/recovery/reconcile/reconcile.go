// Package reconcile makes the Raft groups of a cluster agree again after a recovery from a lost quorum.
//
// # The problem
//
// Each group that a recovery has taken over may have lost the end of its log, or all of it. So any state may be ahead
// of or behind any other, and clients hold positions that no broker can change.
//
// # The steps
//
// Until the recovery has finished, package route keeps clients off those groups. The controller takes all brokers
// through these steps, and each broker does them for the partitions that it leads:
//
//  1. Each recovered partition with records skips record.RecoveryGap offsets, and the modules adapt their state.
//  2. Coordinators abort the ongoing transactions that may have lost something. Partitions list the open ones.
//  3. Coordinators and partitions say what they know of the outcomes of these transactions.
//  4. Partitions end the transactions that no intact coordinator is going to end (transactions.go).
//  5. Recovered coordinators forget their transactional IDs. Committed offsets in a gap move to its end.
//
// # Invariants
//
//  1. No offset is used twice. A position among the lost records lies in the gap, so a read from there returns the
//     first new record, and an acknowledgement there settles nothing. That holds for every protocol, wherever the
//     position is kept. Moving positions back instead could not reach those that only clients have.
//  2. A step begins when all partitions have finished the previous one. So a coordinator forgets a commit only after
//     all participants have it.
//  3. Each step is idempotent, and Run may begin again after a failure at any point.
//  4. A partition without a survivor takes part in no step, and delays none.
package reconcile

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// intactWait is how long a recovery waits for the leader of a partition that has kept its majority.
const intactWait = time.Minute

// Reconciler is one broker's part. It has no goroutines of its own.
type Reconciler struct {
	host  *module.Host
	route *route.Router
	// leaderless has the time.Time since which each partition has been seen without a leader, by transport.GroupID.
	leaderless sync.Map
}

// New returns a Reconciler that answers other brokers. The replicas must be open.
func New(h *module.Host) *Reconciler {
	r := &Reconciler{host: h, route: h.Route}
	methodStep.Handle(h.Route.Peers, route.Coded(h.Route, r.onStep))
	return r
}

// Run takes the cluster through all steps of an unfinished recovery. It returns sentences for the operator, also with
// an error. After an error, call it again.
func (r *Reconciler) Run(ctx context.Context, recovery *metadata.Recovery) (findings []string, err error) {
	run := func(req request) (all reply) {
		if err == nil {
			req.Recovery = recovery.ID
			all, err = r.askAll(ctx, recovery, req)
			findings = append(findings, all.Findings...)
		}
		return all
	}
	gaps := run(request{Step: stepSkip}).Gaps
	open := run(request{Step: stepList}).Open
	if len(open) > 0 {
		known := run(request{Step: stepSearch, Open: open})
		ends := decide(open, known, func(id api.PartitionID) bool { return recovery.Find(transport.GroupID(id)) != nil })
		if err == nil {
			findings = append(findings, describe(ends, known)...)
		}
		run(request{Step: stepEnd, Open: ends})
	}
	run(request{Step: stepFinish, Gaps: gaps})
	if err == nil {
		r.leaderless.Clear()
	}
	return findings, err
}

// askAll has all brokers do a step, and joins their replies. It fails if a partition had no leader throughout.
func (r *Reconciler) askAll(ctx context.Context, recovery *metadata.Recovery, req request) (all reply, _ error) {
	state, err := r.route.UpToDate(ctx)
	if err != nil {
		return all, err
	}
	needed := partitionsOf(state, recovery)
	var leaders []api.BrokerID
	for _, p := range needed {
		leader, err := r.route.FindLeader(p.TP())
		waited := r.timeWithoutLeader(p, err == nil)
		if mayLeaveOut(recovery, p, waited) {
			all.Led = append(all.Led, p.Group)
			all.Findings = append(all.Findings, fmt.Sprintf("%s has kept its majority but has no leader: "+
				"a transaction that is open there may be aborted although it is committed elsewhere", p))
			continue
		}
		if err != nil {
			return all, err
		}
		if !slices.Contains(leaders, leader) {
			leaders = append(leaders, leader)
		}
	}
	replies := make([]reply, len(leaders))
	var g panics.Group
	for i, id := range leaders {
		g.Go(func() (err error) {
			replies[i], err = methodStep.Call(ctx, r.route.Peers, metadata.ServerAddress(id), req)
			return err
		})
	}
	err = g.Wait()
	for _, one := range replies {
		all.add(one)
	}
	if err != nil {
		return all, err
	}
	return all, checkCovered(needed, all.Led)
}

// timeWithoutLeader records whether a partition has a leader, and returns for how long it has been seen without one.
func (r *Reconciler) timeWithoutLeader(p *metadata.Partition, hasLeader bool) time.Duration {
	if hasLeader {
		r.leaderless.Delete(p.Group)
		return 0
	}
	now := r.host.Now()
	since, _ := r.leaderless.LoadOrStore(p.Group, now)
	return now.Sub(since.(time.Time))
}

// mayLeaveOut reports whether the recovery has waited long enough for an intact partition with records.
func mayLeaveOut(recovery *metadata.Recovery, p *metadata.Partition, waited time.Duration) bool {
	return recovery.Find(p.Group) == nil && p.Topic != coordinators.Topic && waited > intactWait
}

// partitionsOf returns the partitions that must do each step. An intact partition takes part because it may have a
// transaction of a recovered coordinator, unless it has never had a leader.
func partitionsOf(state *metadata.State, recovery *metadata.Recovery) (needed []*metadata.Partition) {
	for _, t := range state.AllTopics() {
		for _, p := range t.Partitions {
			entry := recovery.Find(p.Group)
			switch {
			case entry != nil && entry.Action == metadata.PartitionOffline:
			case entry != nil, p.LeaderEpoch > 0, t.Name == coordinators.Topic:
				needed = append(needed, p)
			}
		}
	}
	return needed
}

var errLeaderMoved = errors.New("its leader has changed")

func checkCovered(needed []*metadata.Partition, led []transport.GroupID) error {
	slices.Sort(led)
	for _, p := range needed {
		if _, found := slices.BinarySearch(led, p.Group); !found {
			return fmt.Errorf("reconciling %s: %w", p, errLeaderMoved)
		}
	}
	return nil
}
