package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/delivery"
)

// Share sessions (KIP-932): what a member of a share group reads from this broker, and which records it has from there.
//
// A request has an epoch. 0 begins a session, -1 ends it, and any other must be the one that follows the epoch of the
// request before. When a session or its connection ends, others get the records that the member has not settled.

const (
	shareEpochEnd = -1
	shareEpochNew = 0
	// shareSessionsMax bounds the sessions of a connection. A client has one for each group.
	shareSessionsMax = 16
	// sharePartsMax bounds the partitions of a session. A client names those that this broker leads.
	sharePartsMax = 10_000
	// shareSessionBytes and sharePartBytes are the memory of a session without its names, and of each partition.
	shareSessionBytes, sharePartBytes = 512, 48
)

// shareMember names a session.
type shareMember struct{ group, member string }

// sharePart is a partition in a session.
type sharePart struct {
	topic     [16]byte
	partition int32
}

// shareSession is one session. It belongs to a connection, whose requests are answered one after the other.
type shareSession struct {
	group string
	epoch int32 // of the next request
	lock  time.Duration
	parts map[sharePart]struct{}                         // to read from
	held  map[api.TopicPartition]*delivery.Window[int64] // by offset: what the member has

	memory server.Account
	// partsCharged is the most partitions that the session has had, because a map does not shrink.
	partsCharged int
}

// charge reserves memory for the partitions that have been added.
func (s *shareSession) charge(ctx context.Context) error {
	more := max(len(s.parts)-s.partsCharged, 0)
	err := s.memory.Reserve(ctx, int64(more)*sharePartBytes, 0)
	if err == nil {
		s.partsCharged += more
	}
	return err
}

// shareSession finds the session that a request is about, and says which error the request gets if there is none. Only
// ShareFetch begins sessions.
func (s *service) shareSession(r *request, group, member *string, epoch int32) (*shareSession, int16) {
	key := shareMember{orEmpty(group), orEmpty(member)}
	switch {
	case key.group == "" || key.member == "":
		return nil, errInvalidRequest
	case s.broker.AuthorizedOperations(api.ResourceGroup, key.group)&(1<<api.OpRead) == 0:
		// The audit log records refused calls only. This one names no partition, so it cannot take messages.
		_, _ = s.broker.ReceiveShared(s.aborting, api.SharedRequest{Group: key.group, Max: 1})
		return nil, errGroupAuthorizationFailed
	case epoch == shareEpochNew && r.key != keyShareFetch:
		return nil, errInvalidShareSessionEpoch
	}
	return r.conn.shareSession(key, epoch)
}

func (c *conn) shareSession(key shareMember, epoch int32) (*shareSession, int16) {
	s := c.shares[key]
	switch {
	case epoch == shareEpochNew && s == nil && len(c.shares) >= shareSessionsMax:
		return nil, errShareSessionLimit
	case epoch == shareEpochNew && s == nil:
		s = &shareSession{group: key.group, parts: map[sharePart]struct{}{},
			held: map[api.TopicPartition]*delivery.Window[int64]{}}
		s.memory.Budget = c.s.shareSessions.For(c.nc)
		if err := s.memory.Reserve(c.ctx, int64(shareSessionBytes+len(key.group)+len(key.member)), 0); err != nil {
			return nil, errShareSessionLimit
		}
		if c.shares == nil {
			c.shares = map[shareMember]*shareSession{}
		}
		c.shares[key] = s
	case s == nil:
		return nil, errShareSessionNotFound
	case epoch == shareEpochNew:
		clear(s.parts) // the member begins anew, and still has its records
	case epoch == shareEpochEnd:
		delete(c.shares, key)
		s.memory.Close()
		return s, errNone
	case epoch != s.epoch:
		return nil, errInvalidShareSessionEpoch
	}
	s.epoch = nextEpoch(epoch)
	return s, errNone
}

// heldMany is how many records of a partition a member may have before those are forgotten whose locks have ended.
const heldMany = 10 * api.MaxReceive

func (s *shareSession) hold(p api.SharedPartition) {
	if s.held[p.TopicPartition] == nil {
		s.held[p.TopicPartition] = delivery.NewWindow(delivery.WindowOptions[int64]{
			Key: func(d *api.Delivery) int64 { return int64(d.Offset) }, KeepExpired: heldMany,
		})
	}
	s.held[p.TopicPartition].Spend(p.Messages)
}

func (s *shareSession) queue(tp api.TopicPartition) api.QueueRef {
	return api.QueueRef{Queue: tp.Topic, Subscription: s.group}
}

// shareAck is what a member says about the records from first to last: one verb for all, or one for each.
type shareAck struct {
	first, last int64
	verbs       []int8
}

// shareAcks is what a member says about the records of a partition, and what became of it.
type shareAcks struct {
	part    sharePart
	tp      api.TopicPartition
	said    []shareAck
	list    []api.Settlement
	offsets []int64 // of list
	err     error

	renews          bool // the request's IsRenewAck
	renewalDisabled bool // by share.renew.acknowledge.enable
}

// The verbs of acknowledgements by Kafka's numbers. A gap is an offset at which the client found no record.
var shareVerbs = []api.SettleVerb{api.SettleAccept, api.SettleAccept, api.SettleRelease, api.SettleReject,
	api.SettleExtend}

// check validates the form of the acknowledgements.
func (w *shareAcks) check() error {
	last := int64(-1)
	for _, a := range w.said {
		n := a.last - a.first + 1
		switch {
		case a.first < 0 || n < 1 || len(a.verbs) != 1 && int64(len(a.verbs)) != n:
			return fmt.Errorf("%d acknowledgements for the offsets %d to %d", len(a.verbs), a.first, a.last)
		case a.first < last:
			return errors.New("the acknowledgements are not in the order of their offsets")
		}
		last = a.last
		for _, verb := range a.verbs {
			switch {
			case verb < 0 || int(verb) >= len(shareVerbs):
				return fmt.Errorf("there is no acknowledgement of type %d", verb)
			case shareVerbs[verb] == api.SettleExtend && !w.renews:
				return errors.New("a renewal needs IsRenewAck")
			}
		}
	}
	return nil
}

// prepare finds the records. All that is said of a partition is refused if some of it makes no sense, or if the member
// does not have one of the records.
func (s *shareSession) prepare(w *shareAcks) error {
	held, tp := s.held[w.tp], w.tp
	acquired := 0
	if held != nil {
		acquired = held.Len()
	}
	if err := w.check(); err != nil {
		return api.Errorf(api.CodeInvalidRequest, "%s/%d: %v", tp.Topic, tp.Partition, err)
	}
	for _, a := range w.said {
		for i := range a.last - a.first + 1 {
			verb := a.verbs[0]
			if len(a.verbs) > 1 {
				verb = a.verbs[i]
			}
			if shareVerbs[verb] == api.SettleExtend && w.renewalDisabled {
				return api.Errorf(api.CodeLockLost, "group %q has share.renew.acknowledge.enable=false", s.group)
			}
			var token api.MessageToken
			if len(w.list) < acquired {
				token = held.Token(a.first + i)
			}
			if token == nil {
				return api.Errorf(api.CodeLockLost, "%s/%d: the member has not acquired the record at offset %d", tp.Topic,
					tp.Partition, a.first+i)
			}
			w.list = append(w.list, api.Settlement{Token: token, Verb: shareVerbs[verb], Lock: s.lock, Reason: "rejected",
				Strict: true})
			w.offsets = append(w.offsets, a.first+i)
		}
	}
	return nil
}

// settle tells the queue what the member says, about all partitions at the same time. Afterwards the member has only
// those records that it goes on working at, and those of which it may say the same again.
func (s *shareSession) settle(ctx context.Context, b api.Broker, work []*shareAcks) {
	for _, w := range work {
		w.err = s.prepare(w)
	}
	each(len(work), func(i int) {
		if w := work[i]; w.err == nil && len(w.list) > 0 {
			outcomes, err := s.held[w.tp].Settle(ctx, b, s.queue(w.tp), w.offsets, w.list)
			w.err = cmp.Or(err, cmp.Or(outcomes...))
		}
	})
}

// release lets others have what the member has.
func (s *shareSession) release(ctx context.Context, b api.Broker) {
	for tp, held := range s.held {
		delivery.Requeue(ctx, b, s.queue(tp), held.Close())
	}
	clear(s.held)
}

// endShares ends the share sessions of a connection that is over.
func (c *conn) endShares() {
	if len(c.shares) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(c.s.aborting, callTimeout)
	defer cancel()
	for _, s := range c.shares {
		s.memory.Close()
		s.release(ctx, c.service.Load().broker)
	}
}
