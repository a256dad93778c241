package jms

import (
	"cmp"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

const (
	// patternsMax limits the wildcard queues of a connection's consumers.
	patternsMax = 100
	// membersMax limits the destinations of one consumer.
	membersMax = 1000
)

// union feeds a Consumer of a composite destination or a wildcard queue. It has a member, which is a Consumer too, for
// each part and for each queue that matches. All topics have one member, so that a message that matches several of them
// arrives once, and in order. union_credit.go shares the credit among the members.
type union struct {
	consumer *Consumer

	// These belong to the reader.
	patterns []string
	joined   map[Destination]*Consumer

	members []*Consumer // guarded by Conn.mu; a change replaces the slice

	prefetch, settled atomic.Int64

	// These belong to the writer.
	exhausted int       // the number of browsers that have delivered all
	browsing  *Consumer // the one member that may hold a page
	ended     bool      // the handler has been told
	drains    []func()  // those that have not begun
}

// member is the Handler of a union's member.
type member struct {
	*union
	own *Consumer
}

// joinAll opens a union. After an error, the caller closes the consumer.
func (k *Consumer) joinAll(parts []Destination) error {
	c, u := k.conn, &union{consumer: k, joined: map[Destination]*Consumer{}}
	k.union = u
	u.prefetch.Store(int64(k.Prefetch))
	var topics []Destination
	for _, part := range parts {
		var err error
		switch {
		case part.Kind != Queue && k.Name != "":
			err = Errorf(Unsupported, "a durable or shared subscription cannot have a composite destination")
		case part.Kind == Topic && !part.advisory():
			err = part.check()
			topics = append(topics, part)
		case !part.pattern():
			err = u.join(part, false)
		case c.patterns >= patternsMax:
			err = Errorf(LimitExceeded, "the consumers of a connection may have %d wildcard queues", patternsMax)
		default:
			err = part.check()
			c.patterns++
			u.patterns = append(u.patterns, part.Name)
		}
		if err != nil {
			return err
		}
	}
	if len(topics) > 0 {
		if err := u.join(topics[0], false, topics[1:]...); err != nil {
			return err
		}
	}
	if len(u.patterns) > 0 && !k.Browse {
		if err := c.Watch(u, u.rematch); err != nil {
			return err
		}
	}
	return u.match()
}

func (u *union) join(d Destination, matched bool, moreTopics ...Destination) error {
	k, c := u.consumer, u.consumer.conn
	if len(u.joined) >= membersMax {
		return Errorf(LimitExceeded, "a consumer may have %d destinations", membersMax)
	}
	m := &Consumer{Subscription: k.Subscription, conn: c, parent: u, matched: matched, moreTopics: moreTopics}
	m.Destination, m.Stream, m.handler = d, nil, member{u, m}
	if u.limited() {
		m.Pull, m.Prefetch = true, 0
	}
	if err := c.open(m); err != nil {
		return err
	}
	u.joined[d] = m
	c.mu.Lock()
	defer c.mu.Unlock()
	u.members, m.started = append(slices.Clip(u.members), m), k.started
	m.schedule()
	k.schedule()
	return nil
}

// match joins the queues that match a pattern. It skips those that the client cannot consume, such as one that has
// just been deleted.
func (u *union) match() error {
	for _, pattern := range u.patterns {
		found, err := u.consumer.conn.candidates(pattern)
		if err != nil {
			return err
		}
		for _, name := range found.Names {
			d := Destination{Kind: Queue, Name: name}
			if u.joined[d] != nil || !matchesPattern(pattern, name) {
				continue
			}
			err := u.join(d, true)
			if code := CodeOf(err); err != nil && code != NotFound && code != Forbidden && code != InUse {
				return err
			}
		}
	}
	return nil
}

// candidates lists the queues that begin as a pattern does. As for topics, "a.>" also needs the permission on "a".
func (c *Conn) candidates(pattern string) (mq.QueueNames, error) {
	prefix := literalPrefix(pattern)
	if parent := strings.TrimSuffix(prefix, "."); parent != "" && matchesPattern(pattern, parent) {
		if err := c.require(onQueue(api.OpRead, parent)); err != nil {
			return mq.QueueNames{}, err
		}
	}
	return c.watchQueues(mq.QueueWatch{List: true, Prefix: prefix})
}

// rematch ends the consumer if it may no longer read its patterns, or has reached a limit.
func (u *union) rematch() error {
	err := u.match()
	if err == nil || CodeOf(err) == Unavailable {
		return err
	}
	u.consumer.conn.Unwatch(u)
	u.consumer.enqueue(event{call: func() { u.end(err) }})
	return nil
}

// replace drops a matched member that the broker has cancelled. Its queue may exist again.
func (u *union) replace(m *Consumer) error {
	if u.joined[m.Destination] != m {
		return nil
	}
	delete(u.joined, m.Destination)
	m.conn.locked(func() {
		u.members = slices.DeleteFunc(slices.Clone(u.members), func(other *Consumer) bool { return other == m })
		u.consumer.schedule()
	})
	if err := m.Close(); err != nil {
		return err
	}
	return u.rematch()
}

func (u *union) close() (err error) {
	c := u.consumer.conn
	c.Unwatch(u)
	c.patterns -= len(u.patterns)
	for _, m := range u.joined {
		err = cmp.Or(err, m.Close())
	}
	u.joined = nil
	return err
}

func (u *union) end(err error) {
	if !u.ended {
		u.ended = true
		u.consumer.handler.Ended(err)
	}
}

// Deliver implements Handler.
func (m member) Deliver(d *Delivery) {
	m.consumer.delivered++
	m.consumer.handler.Deliver(d)
}

// Ended implements Handler.
func (m member) Ended(err error) {
	switch {
	case err == nil, m.own.matched && m.own.Browse && CodeOf(err) == NotFound:
		m.exhausted++
		m.own.conn.locked(m.consumer.schedule)
	case m.own.matched && !m.own.Browse:
		m.own.conn.Later(func() error { return m.replace(m.own) })
	default:
		m.end(err)
	}
}
