package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// A cut is one state of each partition. All leaders finish a step before any begins the next:
//
//  1. Pin the logs, so that retention and compaction keep what the cut needs.
//  2. Hold new commands of services: offset commits, transaction decisions, queue settlements. Appends go on.
//  3. Take the state of each data partition, and release it.
//  4. Take the state of each service partition, and release it.
//  5. Confirm that no partition has had another leader since step 1.
//
// Every command in the cut was proposed before step 3 began, so everything that led to it is in the cut too: the
// records below a committed offset, the records of a committed transaction, the dead letter of a settled message.
//
// Markers are not held, so a transaction may have only some of them in the cut. Its coordinator then still has the
// decision at step 4, since the command that completes it is held. The manifest lists these decisions, and a restore
// writes the missing markers.

// attempt is the coordinating broker's side of one try at a cut and its upload.
type attempt struct {
	*Engine
	id     string
	groups map[api.BrokerID][]transport.GroupID // by leader
}

func (e *Engine) newAttempt() *attempt {
	return &attempt{Engine: e, id: rand.Text(), groups: map[api.BrokerID][]transport.GroupID{}}
}

// each calls f for all leaders at once.
func (a *attempt) each(f func(api.BrokerID) (reply, error)) ([]reply, error) {
	replies := make([]reply, len(a.groups))
	var g panics.Group
	for i, id := range slices.Sorted(maps.Keys(a.groups)) {
		g.Go(func() (err error) {
			replies[i], err = f(id)
			return err
		})
	}
	return replies, g.Wait()
}

// run takes all leaders through steps, and returns their last replies.
func (a *attempt) run(ctx context.Context, steps ...step) (replies []reply, err error) {
	for _, s := range steps {
		replies, err = a.each(func(id api.BrokerID) (reply, error) {
			req := request{Attempt: a.id, Step: s}
			if s == stepPin {
				req.Groups = a.groups[id]
			}
			return a.call(ctx, id, req)
		})
		if err != nil {
			return nil, err
		}
	}
	return replies, nil
}

// end releases holds and pins. A leader that misses the call releases them after a timeout.
func (a *attempt) end() {
	ctx, cancel := context.WithTimeout(a.route.Context, holdMax)
	defer cancel()
	_, _ = a.run(ctx, stepEnd)
}

// cut returns a manifest without logs.
func (a *attempt) cut(ctx context.Context) (*manifest, error) {
	before, err := a.route.UpToDate(ctx)
	if err == nil {
		err = a.findLeaders(before)
	}
	if err == nil { // the early confirmation spares clients a pause that a lost quorum would make useless
		_, err = a.run(ctx, stepPin, stepConfirm)
	}
	if err != nil {
		return nil, err
	}
	m := &manifest{info: Info{Time: a.cfg.Now().UTC()}, Committing: map[int64]uint64{}, Logs: logs{}}
	began := time.Now()
	replies, err := a.run(ctx, stepHold, stepCutData, stepCutServices)
	if err != nil {
		return nil, err
	}
	m.info.Pause = min(time.Since(began), holdMax)
	for _, r := range replies {
		maps.Copy(m.Committing, r.Committing)
	}
	if m.state, err = a.route.UpToDate(ctx); err != nil {
		return nil, err
	}
	if m.state.NextGroup != before.NextGroup || m.state.PartitionCount() != before.PartitionCount() {
		return nil, errors.New("topics were created or deleted during the cut")
	}
	if err := a.cfg.Modules.CheckCut(before, m.state); err != nil {
		return nil, err
	}
	if _, err := a.run(ctx, stepConfirm); err != nil {
		return nil, err
	}
	m.Metadata, err = m.state.Export()
	return m, err
}

func (a *attempt) findLeaders(s *metadata.State) error {
	if s.Recovery.Unfinished() { // its transactions are ended in some partitions only
		return api.Errorf(api.CodeLeaderNotAvailable, "the cluster is being recovered from a lost quorum")
	}
	if pending := pendingTopics(s); len(pending) > 0 {
		return api.Errorf(api.CodeLeaderNotAvailable, "topic %q is still being restored", pending[0].Name)
	}
	for _, t := range s.SortedTopics() {
		for _, p := range t.Partitions {
			leader := a.route.Leader(p)
			if leader == api.NoBroker {
				return api.Errorf(api.CodeLeaderNotAvailable, "%s has no leader", p)
			}
			a.groups[leader] = append(a.groups[leader], p.Group)
		}
	}
	return nil
}
