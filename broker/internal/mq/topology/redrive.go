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
		target.Queue, err = t.nameOfTopic(ctx, req.To)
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

// routesDeadLetter reports whether a message would reach a topic as a dead letter of a queue.
func (t *Topology) routesDeadLetter(ctx context.Context, from *mq.Queue, m *mq.Message, topic string) (bool, error) {
	if from.Settings.DeadLetterExchange == nil {
		return false, nil
	}
	letter := *m
	letter.Exchange = *from.Settings.DeadLetterExchange
	if key := from.Settings.DeadLetterKey; key != nil {
		letter.RoutingKey, letter.Headers = *key, maps.Clone(m.Headers)
		delete(letter.Headers, "CC")
		delete(letter.Headers, "BCC")
	}
	to, err := t.Route(ctx, from.Name.VHost, &letter, true, nil)
	if mq.RefusalOf(err) != 0 || errors.Is(err, mq.ErrNoRoute) {
		return false, nil
	}
	return slices.ContainsFunc(to, func(d mq.Destination) bool { return d.Queue.Topic == topic }), err
}
