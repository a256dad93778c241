package state

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

var three = Conn{3, 1}

func claimOf(name string, expiry uint32, will *mqtt.Message) *Claim {
	return &Claim{Connect{Terms: Terms{Key: Key{Name: name}, User: "ada", Expiry: expiry, Will: will}}}
}

// news returns the kinds of a lease's events since its last command.
func news(s *State, c Conn) (kinds []EventKind) {
	for _, e := range s.Leases[c.Lease].Events {
		kinds = append(kinds, e.Kind)
	}
	return kinds
}

func TestHandoverTakesConnectionsInOrder(t *testing.T) {
	s, claim := New(), claimOf("d", 9, &mqtt.Message{Topic: "w", ClientID: "d"})
	do(s, one, claim)
	equal(t, "another user", do(s, two, &Claim{Connect{Terms: Terms{Key: claim.Key, User: "bob"}}}), NotOwner)
	equal(t, "successors", []Outcome{do(s, two, claim), do(s, three, claim)}, []Outcome{Queued, Queued})
	equal(t, "the owner", news(s, one), []EventKind{Yield})
	equal(t, "its last message", do(s, one, &Publish{To: 1, Message: claim.Will}), Done)
	do(s, one, &Close{Expiry: 9})
	equal(t, "the first successor", news(s, two), []EventKind{Turn})
	equal(t, "their claims", []Outcome{do(s, three, claim), do(s, two, claim)}, []Outcome{Queued, Present})
	equal(t, "the second successor", news(s, three), []EventKind{Turn})

	flush(s, Refusal{})
	do(s, leader, &RouteWill{sortedKeys(s.Wills)[0], 1})
	equal(t, "behind the will", s.SessionOf(two).Behind, true)
	do(s, leader, &Stall{1, s.Outboxes[1].Producer})
	flush(s, Refusal{})
	equal(t, "the new owner", news(s, two), []EventKind{Blocked, CaughtUp})
}

func TestHandoverSurvivesLostConnections(t *testing.T) {
	claim := claimOf("d", 9, &mqtt.Message{Topic: "w"})
	for _, loss := range []Change{&Withdraw{claim.Key}, &Evict{claim.Key, two}, &EndLease{two.Lease}} {
		s, what := New(), fmt.Sprintf("%T", loss)
		for _, c := range []Conn{one, two, three} {
			do(s, c, claim)
		}
		do(s, one, &Closing{Close{DiscardWill: true, Expiry: 9}})
		do(s, leader, &Evict{claim.Key, one})
		do(s, two, loss)
		equal(t, what, news(s, three), []EventKind{Turn})
		equal(t, what, do(s, three, claim), Present)
		do(s, leader, &Evict{claim.Key, three}) // a late one
		equal(t, what, []any{s.OwnerOf(claim.Key), len(s.Wills), s.usage[""][waitingBytes]}, []any{three, 0, 0})
	}
}

func TestHandoverQueueIsBounded(t *testing.T) {
	s := New()
	for n := range uint64(1 + maxWaiting) {
		do(s, Conn{1, n}, claimOf("d", 0, nil))
	}
	equal(t, "one more", do(s, two, claimOf("d", 0, nil)), Crowded)
}

func TestFullBudgetAdmitsCleanAndReturningClients(t *testing.T) {
	s, will := New(), &mqtt.Message{Payload: make([]byte, 60_000)}
	do(s, one, claimOf("known", 9, nil))
	do(s, one, &Close{Expiry: 9})
	fill := func(lease uint64, expiry uint32) (n int) {
		for do(s, Conn{lease, uint64(n)}, claimOf(fmt.Sprint(lease, n), expiry, will)) == Done {
			n++
		}
		return n
	}
	equal(t, "persistent sessions", fill(2, 9), 835)
	equal(t, "the metric", s.Usage(func(tenancy.Key) bool { return true }).Budgets[0].Sessions > 0.99, true)
	equal(t, "a returning client with a will", do(s, one, claimOf("known", 9, will)), Present)
	equal(t, "clean sessions", fill(3, 0), 139)
}

func TestNoMessageOvertakesOneThatFoundTheOutboxesFull(t *testing.T) {
	s := New()
	do(s, one, &Connect{Terms: Terms{Key: Key{Tenant: "t"}}})
	var got []Outcome
	for _, size := range []int{mqtt.MaxMessage, mqtt.MaxMessage, 1} {
		got = append(got, do(s, one, &OrderedPublish{Publish{To: 1, Message: &mqtt.Message{Payload: make([]byte, size)}}}))
	}
	equal(t, "outcomes", got, []Outcome{Done, Congested, Fenced})
}

func TestListPages(t *testing.T) {
	s := New()
	var want, got []string
	for n := range uint64(3*mqtt.SessionsPerCall + 1) {
		want = append(want, fmt.Sprint("d", n))
		do(s, Conn{1, n}, claimOf(want[n], 0, nil))
	}
	do(s, two, &Connect{Terms: Terms{Key: Key{"t", "d"}}})
	for page := (mqtt.SessionPage{Next: "a"}); page.Next != ""; {
		page = s.List("", "d", page.Next, Idle{})
		for _, x := range page.Sessions {
			got = append(got, x.ClientID)
		}
	}
	slices.Sort(want)
	equal(t, "client IDs", got, want)
}

func TestOlderCommandsKeepTheOlderCheckpoint(t *testing.T) {
	rng, s := rand.New(rand.NewPCG(5, 6)), New()
	for range 2000 {
		b := randomBatch(rng, s)
		if !Ordered(b.Commands[0].Change) {
			s.Apply(b)
		}
		equal(t, "the format", Encode(s)[0], format)
	}
}
