package topology

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// FindRedriveTarget implements mq.Redriving. Dead letters never leave their virtual host, so their source is in that of
// the queue that holds them.
func (t *Topology) FindRedriveTarget(ctx context.Context, req mq.RedriveQuery) (target mq.RedriveTarget, err error) {
	if req.To != "" {
		target.Queue, err = t.nameForPublishing(ctx, req.To)
		return target, err
	}
	holder, err := t.nameOfTopic(ctx, req.From)
	if err != nil {
		return target, err
	}
	target.Queue = mq.Name{VHost: holder.VHost, Name: req.Message.DeathQueue()}
	source, err := t.lookup(ctx, target.Queue)
	if err != nil || source.Queue == nil {
		return target, err
	}
	target.Subscription = source.Subscription != ""
	target.Routes, err = t.routesDeadLetter(ctx, source.Queue, req.Message, req.From)
	return target, err
}

// nameOfTopic returns the queue that a topic stores. A topic without an entry has its name in the default virtual host.
func (t *Topology) nameOfTopic(ctx context.Context, topic string) (mq.Name, error) {
	q, err := t.QueueOfTopic(ctx, topic)
	if err == nil {
		return q.Name, nil
	}
	if mq.RefusalOf(err) != mq.NotFound {
		return mq.Name{}, err
	}
	k, local := tenancy.Split(topic)
	return mq.Name{VHost: k.Qualify(mq.DefaultVHost), Name: local}, nil
}

// nameForPublishing is nameOfTopic, but refuses a topic whose name leads to another queue, such as a volatile one.
func (t *Topology) nameForPublishing(ctx context.Context, topic string) (mq.Name, error) {
	name, err := t.nameOfTopic(ctx, topic)
	if err != nil {
		return name, err
	}
	q, err := t.lookup(ctx, name)
	if err == nil && q.Queue != nil && q.Topic != topic {
		err = mq.Refuse(mq.PreconditionFailed, "the name %.255q belongs to a queue that is not stored in that topic",
			tenancy.Local(topic))
	}
	return name, err
}

// routesDeadLetter reports whether a message would reach a topic as a dead letter of a queue. Whoever can write to the
// topic chooses the message's keys. So CC and BCC do not count, and the message's own key counts only if it also leads
// into the queue.
func (t *Topology) routesDeadLetter(ctx context.Context, from *mq.Queue, m *mq.Message, topic string) (bool, error) {
	exchange, key := from.Settings.DeadLetterExchange, from.Settings.DeadLetterKey
	if exchange == nil || *exchange == "" && key == nil { // the default exchange leads to any queue
		return false, nil
	}
	letter := *m
	letter.Headers = maps.Clone(m.Headers)
	delete(letter.Headers, "CC")
	delete(letter.Headers, "BCC")
	if key != nil {
		letter.RoutingKey = *key
	} else {
		letter.Exchange = m.Revived().Exchange
		entered, err := t.reaches(ctx, from.Name.VHost, &letter, func(q *mq.Queue) bool { return q.Name == from.Name })
		if !entered {
			return false, err
		}
	}
	letter.Exchange = *exchange
	return t.reaches(ctx, from.Name.VHost, &letter,
		func(q *mq.Queue) bool { return q.Topic == topic && !t.withholds(from, q) })
}

// withholds reports whether the confinement of a queue's route keeps its dead letters from a destination.
func (t *Topology) withholds(from, to *mq.Queue) bool {
	return from.Settings.ConfineDeadLetters && t.needsACL(to)
}

// reaches reports whether a message has a route to a wanted queue.
func (t *Topology) reaches(
	ctx context.Context, vhost string, m *mq.Message, wanted func(*mq.Queue) bool,
) (bool, error) {
	to, err := t.Route(ctx, vhost, m, true, nil)
	if mq.RefusalOf(err) != 0 || errors.Is(err, mq.ErrNoRoute) {
		return false, nil
	}
	return slices.ContainsFunc(to, func(d mq.Destination) bool { return wanted(d.Queue) }), err
}
