package mqmodule

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/publish"
	"github.com/flotilla-log/flotilla/broker/internal/mq/stream"
	"github.com/flotilla-log/flotilla/broker/internal/peers"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/proto/record"
)

// searchedQueuesMax bounds the queues that are searched for one reader's dead letter.
const searchedQueuesMax = 16

// delivery is a locked message in a part of a queue.
type delivery struct {
	part  mq.QueueID
	token mq.Token
}

// held is the holder of the delivery with an index in the request.
type held struct {
	index  int
	holder readers.Holder
}

// Only the broker of a consumer's connection knows these things, so both calls go to all brokers. They need
// feature.MessageTraces.
var (
	methodHolders = calls.Method[[]delivery, []held]{Number: peercall.TraceHolders,
		Request: calls.ListOf(func(f *calls.Fields, d *delivery) {
			id := d.part[:]
			calls.Bytes(f, &id)
			copy(d.part[:], id)
			calls.Int(f, &d.token.Partition)
			calls.Int(f, &d.token.Offset)
			calls.Uint(f, &d.token.Turn)
		}),
		Response: calls.ListOf(func(f *calls.Fields, h *held) {
			calls.Int(f, &h.index)
			calls.Part(f, &h.holder, module.HolderFields)
		})}
	methodSent = calls.Method[api.TopicPartition, []stream.Sent]{Number: peercall.TraceStreams,
		Request: calls.TopicPartition,
		Response: calls.ListOf(func(f *calls.Fields, s *stream.Sent) {
			calls.String(f, &s.Tag)
			calls.Int(f, &s.From)
			calls.Int(f, &s.To)
		})}
)

func (m *Module) serveTraces() {
	methodHolders.Handle(m.host.Route.Peers, m.onHolders)
	methodSent.Handle(m.host.Route.Peers, func(_ context.Context, tp api.TopicPartition) ([]stream.Sent, error) {
		return m.streams.SentHere(tp), nil
	})
}

func (m *Module) reachableBrokers() []api.BrokerID {
	r := m.host.Route
	return peers.Select(r.Metadata.Latest(), func(id api.BrokerID) bool { return id == r.ID || m.host.Reachable(id) })
}

func (m *Module) onHolders(_ context.Context, list []delivery) (found []held, _ error) {
	for i, d := range list {
		if consumer, since, ok := m.dispatcher.HolderHere(d.part, d.token); ok {
			c := m.topology.ConnectionHere(consumer.Owner)
			found = append(found, held{i,
				readers.Holder{Consumer: consumer.Tag, User: c.User, Address: c.Peer, SinceMs: since.UnixMilli()}})
		}
	}
	return found, nil
}

func deliveryOf(q *mq.Queue, l module.Lock) delivery {
	return delivery{q.Part(l.Partition).ID, mq.Token{Partition: l.Partition, Offset: int64(l.Offset), Turn: l.Turn}}
}

// findHolders returns one element for each delivery, also with an error.
func (m *Module) findHolders(ctx context.Context, list []delivery) ([]readers.Holder, error) {
	out := make([]readers.Holder, len(list))
	if len(list) == 0 {
		return out, nil
	}
	r := m.host.Route
	request := func(api.BrokerID) []delivery { return slices.Clone(list) } // encoding a delivery also writes to it
	found, err := peers.Join(peers.AskEach(ctx, r.Peers, methodHolders, m.reachableBrokers(), r.CallTimeout, request))
	for _, h := range found {
		if h.index >= 0 && h.index < len(out) {
			out[h.index] = h.holder
		}
	}
	return out, err
}

// queuesBySubscription has the empty name for the topic's own queue.
func (m *Module) queuesBySubscription(ctx context.Context, topic string) (map[string]*mq.Queue, error) {
	queues, err := m.topology.QueuesOfTopic(ctx, topic)
	by := make(map[string]*mq.Queue, len(queues))
	for _, q := range queues {
		by[q.Subscription] = q
	}
	return by, err
}

// Holders implements module.Dispatcher. It leaves out the consumers at brokers that do not answer.
func (m *Module) Holders(ctx context.Context, of api.QueueRef, locks []module.Lock) ([]readers.Holder, error) {
	queues, err := m.queuesBySubscription(ctx, of.Queue)
	q := queues[of.Subscription]
	if q == nil {
		return make([]readers.Holder, len(locks)), err
	}
	list := make([]delivery, len(locks))
	for i, l := range locks {
		list[i] = deliveryOf(q, l)
	}
	holders, err := m.findHolders(ctx, list)
	if err != nil {
		m.host.Route.Logger.Debug("a broker is missing from a list of holders", "error", err)
	}
	return holders, nil
}

// CompleteTrace implements module.Dispatcher.
func (m *Module) CompleteTrace(ctx context.Context, query module.MessageQuery) error {
	queues, err := m.queuesBySubscription(ctx, query.Topic.Name)
	if err != nil {
		return err
	}
	var pinned []*module.Traced
	var list []delivery
	for _, r := range query.Readers {
		q := queues[""]
		if r.Kind.Family() == readers.Subscription {
			q = queues[r.Name]
		}
		switch {
		case q == nil:
		case r.Pinned:
			pinned = append(pinned, r)
			list = append(list, deliveryOf(q, module.Lock{Partition: query.Partition, Offset: query.Offset, Turn: r.Turn}))
		case query.Record != nil:
			m.addSearches(ctx, r, q, query.Record)
		}
	}
	holders, err := m.findHolders(ctx, list)
	for i, r := range pinned {
		if holders[i].SinceMs == 0 {
			r.Reason = "No broker that answers has the consumer. The message may be on its way, or about to be requeued."
			continue
		}
		r.Holder = holders[i]
	}
	return err
}

// addSearches routes the dead letter that a record would become, by the current bindings. If that fails, the reader
// stays unsearchable.
func (m *Module) addSearches(ctx context.Context, r *module.Traced, q *mq.Queue, stored *record.Record) {
	original := mq.FromRecord(q.Name, stored)
	targets, err := m.publisher.DeadLetterQueues(ctx, q, original)
	if err != nil {
		return
	}
	r.Unsearchable = false
	for _, to := range targets {
		if to.Topic == "" || len(r.Searches) == searchedQueuesMax {
			r.Unsearchable = true
			continue
		}
		r.Searches = append(r.Searches, module.DeadLetterSearch{Topic: to.Topic, Ambiguous: original.MessageID == "",
			Match: matchDeadLetter(q.Name, original, stored.Timestamp)})
	}
}

// matchDeadLetter compares the content, because the dead letter of an exchange does not name its message's offset.
// A message that has returned through a retry queue has the content of its earlier dead letters, but not fewer deaths.
func matchDeadLetter(from mq.Name, original *mq.Message, storedMs int64) func(*record.Record) (string, bool) {
	const clockSlackMs = 1000
	earlierDeaths := publish.DeathsIn(original, from.Name)
	return func(r *record.Record) (string, bool) {
		if r.Timestamp+clockSlackMs < storedMs || !bytes.Equal(r.Value, original.Body) {
			return "", false
		}
		dead := mq.FromRecord(from, r)
		if publish.DeathsIn(dead, from.Name) <= earlierDeaths {
			return "", false
		}
		queue, _ := dead.Headers["x-last-death-queue"].(string)
		reason, _ := dead.Headers["x-last-death-reason"].(string)
		return reason,
			queue == from.Name && dead.MessageID == original.MessageID && dead.CorrelationID == original.CorrelationID
	}
}

// TraceMessage gets only stream consumers and queues without workers, as AlterReader does.
func (m *Module) TraceMessage(ctx context.Context, query module.MessageQuery) error {
	byTag := map[string]*module.Traced{}
	for _, r := range query.Readers {
		if r.Kind == readers.StreamConsumer {
			byTag[r.Name] = r
		}
	}
	if len(byTag) == 0 {
		return nil
	}
	router, tp := m.host.Route, query.TopicPartition()
	all, err := peers.Join(peers.AskAll(ctx, router.Peers, methodSent, m.reachableBrokers(), router.CallTimeout, tp))
	if err != nil {
		return err
	}
	for _, sent := range all {
		r := byTag[cmp.Or(sent.Tag, noTag)]
		if r == nil {
			continue
		}
		state, reason := streamState(sent, query.Offset)
		if r.State != "" && r.State != state {
			state, reason = readers.Undetermined, "The consumers with this tag are at different positions."
		}
		r.Set(state, reason)
	}
	return nil
}

func streamState(sent stream.Sent, offset record.Offset) (readers.State, string) {
	switch {
	case sent.To == 0:
		return readers.Undetermined, "The consumer has got no message of this partition yet."
	case offset < sent.From:
		return readers.BeforeStart, "The consumer's first delivery came after the message."
	case offset < sent.To:
		return readers.Done, "The consumer was sent the message, unless its filter excluded it. " +
			"A stream records no acknowledgements."
	}
	return readers.Waiting, "The consumer has not been sent the message. Its filter may exclude it."
}
