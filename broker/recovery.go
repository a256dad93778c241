package broker

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/recovery"
	"github.com/flotilla-log/flotilla/broker/internal/recovery/engine"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/storage/ownership"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/membership"
)

func (b *Broker) openRecovery(context.Context) error {
	e := engine.New(b.route, engine.Config{
		Identity: b.identity, Levels: b.cfg.Seams.Levels, Now: b.cfg.Seams.Now, Gossiping: b.gossiping,
		SeemsAlive: b.seemsAlive,
		TakeStore:  b.takeStore, AtStep: b.cfg.Seams.RecoveryStep,
		Reconcile: b.reconciler.Run,
	})
	b.moduleOperations = ops.With(b.moduleOperations, e)
	b.runWhenReady("recovery", e.Run)
	return nil
}

// takeStore replaces only an owner object that exists. Creating one would hide a mistyped --object-store.
func (b *Broker) takeStore(ctx context.Context) error {
	if b.bucket == nil {
		return ownership.ErrOtherStore
	}
	_, err := b.bucket.Stat(ctx, objectstore.OwnerName(b.identity.ClusterID()))
	if errors.Is(err, objectstore.ErrNotFound) {
		return ownership.ErrOtherStore
	}
	if err != nil {
		return err
	}
	return b.fence.TakeOwnership(ctx)
}

func (b *Broker) gossiping() (ids []api.BrokerID) {
	for _, m := range b.members.Load().Members() {
		if m.State == membership.Alive {
			ids = append(ids, api.BrokerID(m.ID))
		}
	}
	return ids
}

func (b *Broker) bansMember(m membership.Meta) bool {
	return b.identity.Bans(metadata.Member{Broker: api.BrokerID(m.ID), Incarnation: m.Incarnation})
}

func (b *Broker) bansPeer(addr raft.ServerAddress, incarnation string) bool {
	id, _ := metadata.ParseServerAddress(addr)
	return b.identity.Bans(metadata.Member{Broker: id, Incarnation: incarnation})
}

// refuseForgotten bans a lost data directory that the recovery did not know of, when the controller first sees it. The
// controller's ban suffices: nobody else registers a broker, and a broker stops at the first refusal.
func (b *Broker) refuseForgotten(s *metadata.State, seen membership.Member) error {
	m := metadata.Member{Broker: api.BrokerID(seen.ID), Incarnation: seen.Incarnation}
	// A new broker learns the cluster's level from the metadata, which it gets only after its registration.
	hadMetadata := seen.ClusterID != "" && seen.Level > 0
	if !hadMetadata || !engine.Forgotten(s, b.node.Servers(), m) {
		return nil
	}
	if !b.identity.Bans(m) {
		promise := b.identity.Promise()
		if err := b.node.Ban([]metadata.Member{m}, promise, promise); err != nil {
			return fmt.Errorf("banning a data directory that a recovery has lost: %w", err)
		}
	}
	return errors.New("its data directory joined in a part of the metadata that a recovery has lost, and is banned")
}

// onBanned stops a lost broker that has come back. The mark keeps it from starting again, when it might reach only
// other lost brokers.
func (b *Broker) onBanned(by raft.ServerAddress) {
	if err := b.identity.MarkLost(); err != nil {
		b.log.Error("broker.json cannot be written", "error", err)
	}
	b.wg.Go(func() { _ = b.transport.Close() }) // it votes no more, also for other lost brokers
	b.fail(fmt.Errorf("broker %s refuses this broker: %w", by, metadata.DeclaredLost(b.cfg.ID)))
}

// greetWait is how long a starting broker waits to be refused. A peer without power delays the start by that much.
const greetWait = 200 * time.Millisecond

// checkNotBanned calls the brokers that the gossip shows and that are not connected, before this broker serves. A lost
// broker may share no Raft group with a survivor, or get a majority from other lost brokers first.
func (b *Broker) checkNotBanned(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, greetWait)
	defer cancel()
	var wg sync.WaitGroup
	for _, id := range b.gossiping() {
		if addr := metadata.ServerAddress(id); id != b.cfg.ID && !b.transport.Hears(addr) {
			wg.Go(func() { _, _ = methodStopping.Call(ctx, b.transport, addr, struct{}{}) }) // a ban calls onBanned
		}
	}
	wg.Wait()
	return b.identity.CheckNotLost()
}

// metadataVoters lists the brokers that vote in the metadata group, and those of them that answer with the data
// directory that has the vote.
func (b *Broker) metadataVoters() (voters, reachable []api.BrokerID) {
	for _, s := range b.node.Servers() {
		if !s.Voter {
			continue
		}
		voters = append(voters, s.Broker)
		if b.seemsAlive(s.Member()) {
			reachable = append(reachable, s.Broker)
		}
	}
	return voters, reachable
}

func (b *Broker) seemsAlive(m metadata.Member) bool { return b.answers(m.Broker) && b.gossipsAs(m) }

func (b *Broker) gossipsAs(m metadata.Member) bool {
	members := b.members.Load()
	if members == nil {
		return m.Broker == b.cfg.ID
	}
	seen, _ := members.Member(int32(m.Broker))
	return seen.Incarnation == m.Incarnation
}

// lacksMetadataQuorum reports whether the metadata has no leader, and too few voters to elect one.
func (b *Broker) lacksMetadataQuorum() bool {
	voters, reachable := b.metadataVoters()
	return len(voters) > 0 && 2*len(reachable) <= len(voters) && b.node.Leader() == api.NoBroker
}

const recoveryHint = "if the other brokers are lost for good, see 'flotilla cluster recover' and " + recovery.Runbook

// addQuorumStatus names a lost quorum, and a recovery that has not finished.
func (b *Broker) addQuorumStatus(status *api.ClusterStatus) {
	var first []api.PartitionProblem
	v := b.view()
	if b.lacksMetadataQuorum() {
		voters, reachable := b.metadataVoters()
		first = append(first, api.ClusterProblem(
			"the metadata has lost its quorum: of its voters %v, only %v answer; %s", voters, reachable, recoveryHint))
	} else if n := v.WithoutQuorum(); n > 0 {
		status.Warnings = append(status.Warnings,
			fmt.Sprintf("partitions have lost their quorum (%d); %s", n, recoveryHint))
	}
	if r := v.State.Recovery; r.Unfinished() {
		first = append(first, api.ClusterProblem(
			"recovery %s is in phase %q; the controller's log says what it waits for", r.ID, r.Phase))
	}
	status.Problems = append(first, status.Problems...)
}
