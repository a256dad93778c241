package dispatch

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
	"github.com/flotilla-log/flotilla/proto/record"
)

// readerGrace is how long a reader that the broker has closed keeps its position.
const readerGrace = time.Minute

// find returns a subscription, and forgets one whose readers have left. It needs l.control.
func (l *leader) find(name string) (*subscription, error) {
	if s := l.subscriptions[name]; s != nil && !s.abandoned() {
		return s, nil
	}
	delete(l.subscriptions, name)
	return nil, api.Errorf(pulsar.CodeNotFound, "subscription %q not found", name)
}

// sweep forgets all subscriptions whose readers have left. It needs l.control.
func (l *leader) sweep() {
	maps.DeleteFunc(l.subscriptions, func(_ string, s *subscription) bool { return s.abandoned() })
}

// startOf returns where a new durable subscription begins. In a partition that still waits for its topic's
// subscriptions, it may be one of them.
func (l *leader) startOf(asked pulsar.Position) pulsar.Position {
	if l.service.route.Metadata.Latest().Topic(l.tp.Topic).AwaitsSubscriptions(l.tp.Partition) {
		return pulsar.Position{Entry: pulsar.Earliest}
	}
	return asked
}

// create needs l.control.
func (l *leader) create(name string, durable bool, at record.Offset, properties []byte) (*subscription, error) {
	if l.sweep(); len(l.subscriptions) >= subscriptionsMax {
		return nil, api.Errorf(api.CodePolicyViolation, "a partition may have %d subscriptions and readers",
			subscriptionsMax)
	}
	c := cursor.Cursor{Acked: cursor.Before(at), Data: properties}
	s := newSubscription(l, name, durable, c)
	if err := l.store(s, cursor.Put, c); err != nil {
		return nil, err
	}
	l.subscriptions[name] = s
	return s, nil
}

func (l *leader) subscribe(ctx context.Context, req pulsar.SubscribeRequest) (c pulsar.Consumer, _ error) {
	if err := l.checkLedger(req.Ledger); err != nil {
		return nil, err
	}
	properties, err := encodeProperties(req.Properties)
	if err != nil {
		return nil, err
	}
	at, err := l.resolve(ctx, req.Start)
	if err != nil {
		return nil, err
	}
	err = l.controlled(func() error {
		s, err := l.find(req.Subscription)
		if err != nil {
			if s, err = l.create(req.Subscription, req.Durable, at, properties); err != nil {
				return err
			}
		}
		c, err = s.attach(req)
		return err
	})
	return c, err
}

// alter changes a subscription. by is the consumer that asks, or nil.
func (l *leader) alter(ctx context.Context, req pulsar.AlterRequest, by *consumer) error {
	if err := l.checkLedger(req.Ledger); err != nil {
		return err
	}
	properties, err := encodeProperties(req.Properties)
	if err != nil {
		return err
	}
	if req.Action == pulsar.Create {
		req.To = l.startOf(req.To)
	}
	var at record.Offset
	if req.Action == pulsar.Create || req.Action == pulsar.Reset || req.Action == pulsar.Expire {
		if at, err = l.resolve(ctx, req.To); err != nil {
			return err
		}
	}
	return l.controlled(func() error {
		s, err := l.find(req.Subscription)
		switch {
		case by != nil && by.isClosed():
			return pulsar.ErrClosed
		case req.Action == pulsar.Create && s != nil:
			err = api.Errorf(pulsar.CodeExists, "subscription %q already exists", s.name)
		case req.Action == pulsar.Create:
			_, err = l.create(req.Subscription, true, at, properties)
		case req.Action == pulsar.Unload && req.Subscription == "":
			l.closeProducers()
			for _, s := range l.subscriptions {
				s.locked(s.closeAll)
			}
			return nil
		case err != nil:
		case req.Action == pulsar.Unload:
			s.locked(s.closeAll)
		case req.Action == pulsar.Delete:
			err = l.delete(s, req.Force, by)
		case req.Action == pulsar.Reset:
			err = l.reset(s, at)
		case req.Action == pulsar.Expire:
			if err = s.expire(ctx, at); err == nil {
				err = l.flush()
			}
		case req.Action == pulsar.SetProperties:
			if err = l.store(s, cursor.SetProperties, cursor.Cursor{Data: properties}); err == nil {
				s.locked(func() { s.properties = properties })
			}
		default:
			err = invalid("unknown action %q", req.Action)
		}
		return err
	})
}

func (l *leader) delete(s *subscription, force bool, by *consumer) error {
	var busy bool
	s.locked(func() { busy = slices.ContainsFunc(s.consumers, func(c *consumer) bool { return c != by }) })
	if busy && !force {
		return api.Errorf(pulsar.CodeBusy, "subscription %q has active consumers", s.name)
	}
	if err := l.store(s, cursor.Delete, cursor.Cursor{}); err != nil {
		return err
	}
	s.locked(func() {
		s.closeAll()
		s.unsaved, s.unsavedSpans = nil, nil
	})
	delete(l.subscriptions, s.name)
	return nil
}

func (l *leader) reset(s *subscription, to record.Offset) error {
	if err := l.store(s, cursor.Put, cursor.Cursor{Acked: cursor.Before(to), Data: s.properties}); err != nil {
		return err
	}
	s.locked(func() {
		s.closeAll()
		s.setCursor(cursor.Cursor{Acked: cursor.Before(to)})
		s.keepUntil = time.Now().Add(readerGrace)
	})
	return nil
}

// skipTo returns the position after the oldest req.Count unacknowledged messages.
func (l *leader) skipTo(ctx context.Context, req pulsar.AlterRequest) (pulsar.Position, error) {
	if req.Count < 0 {
		return pulsar.Position{}, invalid("cannot skip %d messages", req.Count)
	}
	var s *subscription
	err := l.controlled(func() (err error) {
		s, err = l.find(req.Subscription)
		return err
	})
	if err != nil {
		return pulsar.Position{}, err
	}
	offsets := l.log.Offsets()
	at, err := s.after(ctx, cursor.Range{From: offsets.LogStart, To: offsets.Stable}, req.Count)
	if err != nil {
		return pulsar.Position{}, err
	}
	w, err := l.read(ctx, at, 1)
	if e := w.entryAt(at); e != nil {
		return pulsar.Position{Entry: e.ID, Index: int(at - e.ID)}, nil
	}
	return pulsar.Position{Entry: at}, err
}
