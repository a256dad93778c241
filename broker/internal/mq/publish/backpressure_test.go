package publish

import (
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/route"
)

type notices []string

func (*notices) Stored(uint64, error)    {}
func (n *notices) Blocked(reason string) { *n = append(*n, reason) }

func TestStalledQueuesBlockOnlyTheirPublishers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 1 << 10
		s := New(Config{Route: new(route.Router), MemoryLimit: 64 << 20})
		defer s.Close()
		to := func(n byte) []mq.Destination {
			return []mq.Destination{{Queue: &mq.Queue{Topic: "q", TopicID: mq.QueueID{n}}}}
		}
		for n := range byte(2 * outboxShare) {
			o := s.newOutbox(addressOf(to(n)[0].Queue))
			for o.running = true; s.shortage(to(n), nil) == ""; { // nothing drains it
				if err := s.add(entry{Destination: to(n)[0], receipt: new(receipt), size: size}); err != nil {
					t.Fatal(err)
				}
			}
			if o.bytes == 0 || o.bytes > s.limit/outboxShare || s.bytes > s.limit+outboxShare*size {
				t.Fatalf("outbox %d holds %d bytes, and all hold %d", n, o.bytes, s.bytes)
			}
		}
		o := s.outboxes[addressOf(to(0)[0].Queue)]
		time.AfterFunc(2*blockedAfter, func() { s.finish(o, s.take(o, 0, math.MaxInt), nil) })
		var got notices
		if err := s.awaitRoom(t.Context(), to(0), &got, nil); err != nil || !slices.Equal(got, notices{lowOnMemory, ""}) {
			t.Errorf("%q, %v", got, err)
		}
	})
}

// stalled returns a new queue whose outbox nothing drains.
func (s *Service) stalled() []mq.Destination {
	q := &mq.Queue{Topic: "q", TopicID: mq.QueueID{byte(len(s.outboxes))}}
	s.sweepAt = math.MaxInt
	s.newOutbox(addressOf(q)).running = true
	return []mq.Destination{{Queue: q}}
}

func TestEachHolderLeavesRoomForTheNext(t *testing.T) {
	s := New(Config{Route: new(route.Router), MemoryLimit: 64 << 20})
	defer s.Close()
	m := &mq.Message{Body: make([]byte, s.limit/64)}
	connection := func(user string, serial uint64) *mq.Holder {
		return &mq.Holder{User: user, Connection: mq.Owner{Serial: serial}}
	}
	otherTenant := &mq.Holder{Tenant: "acme.abcdefghamcs"}
	for _, h := range []*mq.Holder{connection("ada", 1), connection("ada", 2), connection("bob", 3), otherTenant} {
		before := s.bytes
		for to := s.stalled(); s.shortage(to, h) == ""; to = s.stalled() {
			s.send(m, to, &receipt{holder: h})
		}
		if s.bytes == before {
			t.Errorf("%+v has no room", h)
		}
	}
	for _, o := range s.outboxes {
		s.finish(o, s.take(o, 0, math.MaxInt), nil)
	}
	if s.bytes != 0 || s.shares.Total() != 0 {
		t.Errorf("%d bytes remain, and %d are charged", s.bytes, s.shares.Total())
	}
}

func TestEmptyMessagesCostAtMostTwiceTheirCharge(t *testing.T) {
	s := New(Config{Route: new(route.Router)})
	defer s.Close()
	to := s.stalled()
	pooltest.CheckCharge(t, func() (keep any, charged int64) {
		for range 10_000 {
			s.send(&mq.Message{}, to, new(receipt))
		}
		return s, s.Pools()[0].Used
	})
}
