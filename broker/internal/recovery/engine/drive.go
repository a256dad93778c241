package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/wake"
)

const (
	// attemptTimeout bounds one attempt at steps 4 to 6.
	attemptTimeout = 5 * time.Minute
	// storeTimeout is how long an unreachable object store delays a recovery.
	storeTimeout = 30 * time.Second
	// leadersTimeout is how long an attempt waits for forced partitions before it logs which one it waits for.
	leadersTimeout = 30 * time.Second
)

// driver is the state of Run.
type driver struct {
	*Engine
	storeDone string // the ID of the recovery for which this broker has dealt with the object store
}

// Run takes steps 4 to 6 whenever this broker is the controller, until ctx ends.
func (e *Engine) Run(ctx context.Context) {
	d, pauses, logged := driver{Engine: e}, wake.NewBackoff(100*time.Millisecond, 2*time.Second), ""
	for ctx.Err() == nil {
		changed, r := e.node.Changed(), e.node.Latest().Recovery
		if !r.Unfinished() || !e.node.IsLeader() {
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		}
		err := d.attempt(ctx, r)
		if err == nil {
			pauses.Reset()
			continue
		}
		if ctx.Err() == nil && err.Error() != logged {
			logged = err.Error()
			e.log.Warn("the recovery waits", "recovery", r.ID, "phase", r.Phase, "error", err)
		}
		wake.Pause(ctx, pauses.NextBackOff())
	}
}

// attempt ends the present phase. It is cancelled when this broker stops being the controller, or when another
// recovery takes over.
func (d *driver) attempt(ctx context.Context, r *metadata.Recovery) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		defer cancel()
		_ = d.await(ctx, func(s *metadata.State) bool { return !d.node.IsLeader() || s.Recovery.ID != r.ID })
	}()
	defer func() {
		cancel()
		<-watched
	}()
	if err := d.node.Sync(ctx); err != nil || d.node.Latest().Recovery != r {
		return err
	}
	if r.Phase == metadata.RecoveryStarted {
		return d.forcePartitions(ctx, r)
	}
	return d.finish(ctx, r)
}

func (e *Engine) await(ctx context.Context, done func(*metadata.State) bool) error {
	for {
		changed := e.node.Changed()
		if done(e.node.Latest()) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// forcePartitions is step 4. The survey is taken after the metadata, so it has the replicas of all partitions in it.
func (d *driver) forcePartitions(ctx context.Context, r *metadata.Recovery) error {
	s := d.node.Latest()
	var brokers []api.BrokerID
	for _, b := range s.SortedBrokers() {
		if !s.IsLost(b.Member()) && (holdsReplicas(s, b.Member()) || d.route.Alive(b.ID)) {
			brokers = append(brokers, b.ID)
		}
	}
	held, err := d.surveyAll(ctx, brokers, surveyRequest{Current: true})
	if err != nil {
		return err
	}
	for _, m := range held.survivors {
		if s.Brokers[m.Broker].Member() != m {
			return fmt.Errorf("broker %d has a new data directory, which is not registered yet", m.Broker)
		}
	}
	cmd := &metadata.ForcePartitions{ID: r.ID, Partitions: held.plan(s, r.RecreateEmpty)}
	findings := held.doubts(cmd.Partitions).findings(cmd.Partitions)
	for i := range cmd.Partitions {
		cmd.Partitions[i].TP = api.TopicPartition{} // the command finds it by the group, and its size is limited
	}
	if _, err := d.node.Propose(ctx, cmd); err != nil {
		return err
	}
	// A forced replica commits its whole log, so no later survey has these facts. After a crash here, the report doubts
	// all offsets.
	if err := d.addFindings(ctx, r, findings...); err != nil {
		return err
	}
	d.cfg.AtStep(StepAssigned)
	return nil
}

func holdsReplicas(s *metadata.State, m metadata.Member) bool {
	for p := range s.PartitionsOn(m.Broker) {
		if slices.ContainsFunc(p.Known(), func(r metadata.Replica) bool { return r.Member() == m }) {
			return true
		}
	}
	return false
}

// finish is steps 5 and 6. The findings of an attempt are stored even if it fails, since the next may not repeat them.
func (d *driver) finish(ctx context.Context, r *metadata.Recovery) error {
	if err := d.takeStore(ctx, r); err != nil {
		return err
	}
	if err := d.awaitLeaders(ctx, r); err != nil {
		return err
	}
	d.cfg.AtStep(StepPartitionsLead)
	findings, err := d.cfg.Reconcile(ctx, r)
	if err := errors.Join(err, d.addFindings(ctx, r, findings...)); err != nil {
		return err
	}
	d.cfg.AtStep(StepReconciled)
	if _, err := d.node.Propose(ctx, &metadata.FinishRecovery{ID: r.ID, TimeMs: d.cfg.Now().UnixMilli()}); err != nil {
		return err
	}
	d.log.Warn("the recovery has finished", "recovery", r.ID)
	return nil
}

func (d *driver) addFindings(ctx context.Context, r *metadata.Recovery, findings ...string) error {
	if len(findings) == 0 {
		return nil
	}
	_, err := d.node.Propose(ctx, metadata.NewAddFindings(r.ID, findings))
	return err
}

// takeStore fences the lost brokers, which may form a majority of the old metadata. It also makes up for the renewals
// of the token that the forced metadata has missed. The records on the disks matter more, so a failure is a finding.
func (d *driver) takeStore(ctx context.Context, r *metadata.Recovery) error {
	if !r.MetadataForced || d.storeDone == r.ID || !d.node.Latest().ObjectStore.InUse() {
		return nil
	}
	bounded, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	err := d.cfg.TakeStore(bounded)
	for err != nil && bounded.Err() == nil {
		wake.Pause(bounded, 200*time.Millisecond)
		if bounded.Err() == nil {
			err = d.cfg.TakeStore(bounded)
		}
	}
	if err != nil {
		finding := fmt.Sprintf("the object store has no new token (%v): run 'flotilla cluster take-ownership'", err)
		if err := d.addFindings(ctx, r, finding); err != nil {
			return err
		}
	}
	d.storeDone = r.ID
	return nil
}

// awaitLeaders waits until each forced partition has reported a leader, or was deleted.
func (d *driver) awaitLeaders(ctx context.Context, r *metadata.Recovery) error {
	ctx, cancel := context.WithTimeout(ctx, leadersTimeout)
	defer cancel()
	for _, e := range r.Partitions {
		err := d.await(ctx, func(s *metadata.State) bool {
			p := s.PartitionOf(e.Group)
			return e.Action == metadata.PartitionOffline || p == nil || uint64(p.LeaderEpoch) > e.Term
		})
		if err != nil {
			return fmt.Errorf("broker %d does not lead %s/%d yet", e.Survivor.Broker, e.TP.Topic, e.TP.Partition)
		}
	}
	return nil
}
