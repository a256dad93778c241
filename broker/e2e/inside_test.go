package e2e

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/queues"
	"github.com/flotilla-log/flotilla/broker/records"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

// internals reach into a broker, for states that no client can produce or observe.
type internals struct {
	inspect.Parts
	broker *broker.Broker
}

func inside(b *broker.Broker) internals { return internals{inspect.Of(b), b} }

// AppendUnregistered begins a transaction in a partition that this broker leads, and no coordinator knows of it.
func (b internals) AppendUnregistered(ctx context.Context, tp api.TopicPartition, batch []byte) error {
	h, err := record.ParseHeader(batch)
	if err != nil {
		return err
	}
	r, err := b.Route.RecordsNow(tp)
	if err != nil {
		return err
	}
	ticket, _, err := r.Ticket(h.ProducerID, h.ProducerEpoch)
	if err != nil {
		return err
	}
	ticket.Number = 1
	_, err = r.Append(ctx, partition.AppendRequest{Batch: batch, Ticket: &ticket})
	return err
}

// KnowsAsVoter says whether, as far as this broker knows, another one votes on the metadata and in all partitions with
// the data directory that it has now.
func (b internals) KnowsAsVoter(other *broker.Broker) bool {
	id, incarnation, s := other.ID(), inside(other).Incarnation, b.Route.Metadata.State()
	votes := s.Brokers[id] != nil && s.Brokers[id].Incarnation == incarnation &&
		slices.Contains(b.Route.Metadata.Servers(),
			metadata.Server{Broker: id, ServerID: metadata.MemberID(id, incarnation), Voter: true})
	for _, t := range b.broker.Metadata(slices.Collect(maps.Keys(s.Topics))).Topics {
		for _, p := range t.Partitions {
			votes = votes && slices.Contains(p.InSync, id)
		}
	}
	return votes
}

// NextPartitionID is the ID that the next new partition gets.
func (b internals) NextPartitionID() api.PartitionID {
	_, next := b.Route.Identify(api.TopicPartition{})
	return next
}

// LeaderByID is that of the router.
func (b internals) LeaderByID(tp api.TopicPartition, id api.PartitionID) (api.BrokerID, error) {
	return b.Route.LeaderByID(tp, id)
}

// KnownACLs is how many entries of access control lists the broker knows of, without asking another one.
func (b internals) KnownACLs() int { return len(b.Route.Metadata.State().ACLs) }

// KnownQuotas is how many quotas the broker knows of, without asking another one.
func (b internals) KnownQuotas() int { return len(b.Route.Metadata.State().Quotas) }

// Alive has the brokers that this one counts on when it decides something. Status may call a broker failed sooner.
func (b internals) Alive() map[api.BrokerID]bool { return b.View().Alive }

// AppendBy is AppendAnywhere with other peers, which wrap makes of the real ones.
func (b internals) AppendBy(ctx context.Context, wrap func(calls.Peers) calls.Peers, req api.AppendRequest) error {
	cfg := b.Route.Config
	cfg.Peers = wrap(cfg.Peers)
	r := route.New(cfg)
	defer r.Close()
	l := records.New(r, records.Config{})
	defer l.Close()
	_, err := l.AppendAnywhere(ctx, req)
	return err
}

// QueuesBy calls f with queues that ask other peers, which wrap makes of the real ones.
func (b internals) QueuesBy(wrap func(calls.Peers) calls.Peers, f func(api.Queues) error) error {
	cfg := b.Route.Config
	cfg.Peers = wrap(cfg.Peers)
	r := route.New(cfg)
	defer r.Close()
	q := queues.New(r, queues.Config{})
	defer q.Close()
	return f(q)
}

// CompareClocks asks the other brokers, and returns by how much this one corrects its clock.
func (b internals) CompareClocks() time.Duration { return b.Clock.Compare() }

// LedReplica is the replica of a partition that this broker leads.
func (b internals) LedReplica(tp api.TopicPartition) (*partition.Replica, error) {
	return b.Route.RecordsNow(tp)
}
