package state

import (
	"fmt"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// propose is do behind the leader's check. The batch passes through its stored form.
func propose(t *testing.T, s *State, heapLimit int64, change Change) Outcome {
	t.Helper()
	b := batchOf(s, one, change)
	b.Commands = s.Admit(b, heapLimit, func(tenancy.Key, string) {})
	var stored Batch
	if err := Decode(Encode(b), &stored); err != nil {
		t.Fatal(err)
	}
	outcomes, _ := s.Apply(&stored)
	return outcomes[0]
}

func storedClaim(tenant tenancy.Key, user, name string) *Claim {
	return &Claim{Connect{Terms: Terms{Key: Key{Tenant: tenant, Name: name}, User: user, Expiry: mqtt.NeverExpires}}}
}

func subscribeTo(filter string) *Subscribe {
	return &Subscribe{Subscription{Subscription: mqtt.Subscription{Filter: filter}, Since: Positions{1: 0}}}
}

var closeStored = &Close{Expiry: mqtt.NeverExpires}

func TestWorstShapes(t *testing.T) {
	for _, shape := range []struct{ sessions, subscriptions, removed, flights int }{
		{1800, 0, 0, 0}, {900, 1, 0, 1}, {100, 15, 0, 0}, {100, 1, 0, 57}, {100, 100, 100, 0},
		{10, 1, 0, 897},
	} {
		pooltest.CheckCharge(t, func() (any, int64) {
			s := New()
			for i := range shape.sessions {
				changes := []Change{storedClaim("", "u", fmt.Sprint(i))}
				for j := range shape.subscriptions {
					changes = append(changes, subscribeTo(fmt.Sprint(j)))
				}
				for j := range shape.removed {
					changes = append(changes, &Unsubscribe{fmt.Sprint(j)})
				}
				progress := &Progress{Positions: Positions{1: 1}}
				for j := range shape.flights {
					progress.Sent = append(progress.Sent, Flight{PacketID: uint16(j + 1), QoS: 1})
				}
				for _, change := range append(changes, progress, closeStored) {
					equal(t, "outcome", propose(t, s, 0, change), Done)
				}
			}
			return s, s.HeapBytes()
		})
	}
}

func TestOneUserCannotFillTheSessions(t *testing.T) {
	for name, c := range map[string]struct {
		heapLimit int64
		will      *mqtt.Message
	}{"memory": {1 << 20, nil}, "budget": {0, &mqtt.Message{Topic: "w", Payload: make([]byte, 60<<10)}}} {
		t.Run(name, func(t *testing.T) {
			s := New()
			connect := func(tenant tenancy.Key, user, client string) Outcome {
				claim := storedClaim(tenant, user, client)
				claim.Will, claim.WillDelay = c.will, 1000
				return propose(t, s, c.heapLimit, claim)
			}
			outcome := Done
			for i := 0; outcome == Done && i < 10_000; i++ {
				outcome = connect("t", "noisy", fmt.Sprint(i))
				do(s, one, closeStored)
			}
			equal(t, "the last session", outcome, Full)
			equal(t, "a returning client", connect("t", "noisy", "0"), Present)
			long := string(make([]byte, 40<<10))
			equal(t, "its new subscription", propose(t, s, c.heapLimit, subscribeTo(long)), Full)
			do(s, one, closeStored)
			for _, tenant := range []tenancy.Key{"t", "other"} {
				equal(t, "another user", connect(tenant, "quiet", "new"), Done)
				equal(t, "its subscription", propose(t, s, c.heapLimit, subscribeTo("a")), Done)
				do(s, one, closeStored)
			}
			do(s, leader, &DropTenant{"t"})
			do(s, leader, &DropTenant{"other"})
			equal(t, "what remains", []int{int(s.HeapBytes()), len(s.held.byUser)}, []int{0, 0})
		})
	}
}

func TestWillsCountTowardsTheShare(t *testing.T) {
	const clients = 250
	will := &mqtt.Message{Topic: "w", Payload: make([]byte, 64<<10)}
	for name, c := range map[string]struct {
		expiry    uint32
		heapLimit int64
	}{"returning": {mqtt.NeverExpires, 0}, "memory": {mqtt.NeverExpires, 4 << 20}, "transient": {0, 0}} {
		t.Run(name, func(t *testing.T) {
			s := New()
			connect := func(conn int, claim *Claim) Outcome {
				b := batchOf(s, Conn{one.Lease, uint64(conn)}, claim)
				b.Commands = s.Admit(b, c.heapLimit, func(tenancy.Key, string) {})
				outcomes, _ := s.Apply(b)
				return outcomes[0]
			}
			for i := 0; c.expiry > 0 && i < clients; i++ {
				equal(t, "a small session", propose(t, s, c.heapLimit, storedClaim("t", "noisy", fmt.Sprint(i))), Done)
				do(s, one, closeStored)
			}
			var last Outcome
			for i := range clients {
				claim := storedClaim("t", "noisy", fmt.Sprint(i))
				claim.Expiry, claim.Will = c.expiry, will
				last = connect(100+i, claim)
			}
			equal(t, "the last will", last, Full)
			equal(t, "another user", propose(t, s, c.heapLimit, storedClaim("t", "quiet", "new")), Done)
			equal(t, "its subscription", propose(t, s, c.heapLimit, subscribeTo("a")), Done)
			do(s, leader, &DropTenant{"t"})
			equal(t, "users that remain", len(s.held.byUser), 0)
		})
	}
}

func TestUserAtItsShareCanConnect(t *testing.T) {
	const heapLimit = 1 << 20
	s := New()
	outcome := Done
	for i := 0; outcome == Done; i++ {
		outcome = propose(t, s, heapLimit, storedClaim("t", "u", fmt.Sprint(i)))
		do(s, one, closeStored)
	}
	returning, transient := storedClaim("t", "u", "0"), storedClaim("t", "u", "new")
	returning.Will = &mqtt.Message{Topic: "w", Payload: make([]byte, 1<<10)}
	transient.Will, transient.Expiry = returning.Will, 0
	equal(t, "a returning client with a will", propose(t, s, heapLimit, returning), Present)
	do(s, one, closeStored)
	equal(t, "a clean session with a will", propose(t, s, heapLimit, transient), Done)
}

// The bytes are those of level 10: one Refuse of connection 7, for the client "c" of the tenant "t".
func TestRefuseKeepsItsFormat(t *testing.T) {
	b := &Batch{Lease: 1, Sequence: 1, Commands: []Command{{7, &Refuse{Key{Tenant: "t", Name: "c"}}}}}
	equal(t, "bytes", fmt.Sprintf("%x", Encode(b)), "800101000001070e01740163")
}

func TestWorstRetainedMessages(t *testing.T) {
	pooltest.CheckCharge(t, func() (any, int64) {
		s := New()
		for i := range 4000 {
			s.clearTouched() // as each batch does
			s.retain("", &Retained{Message: &mqtt.Message{Topic: fmt.Sprintf("%04d", i), Payload: []byte{1}, Retain: true}})
		}
		return s, int64(s.usage[""][retainedBytes])
	})
}
