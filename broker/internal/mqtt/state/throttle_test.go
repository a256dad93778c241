package state

import (
	"fmt"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

func sending(flights int) *Progress {
	progress := &Progress{}
	for i := range flights {
		progress.Sent = append(progress.Sent, Flight{PacketID: uint16(i + 1), QoS: 1})
	}
	return progress
}

func publishing(packetID uint16, m *mqtt.Message) *OrderedPublish {
	return &OrderedPublish{Publish{To: 1, PacketID: packetID, Message: m}}
}

func TestOneUserCannotFillTheFlights(t *testing.T) {
	for name, heapLimit := range map[string]int64{"memory": 4 << 20, "budget": 0} {
		t.Run(name, func(t *testing.T) {
			const sessions = 600
			s := New()
			connect := func(tenant tenancy.Key, user, client string) *Session {
				propose(t, s, heapLimit, storedClaim(tenant, user, client))
				return s.SessionOf(one)
			}
			for i := range sessions {
				connect("t", "noisy", fmt.Sprint(i))
				do(s, one, closeStored)
			}
			for i := range sessions {
				flights := mqtt.MaxInFlight
				if s.Throttles(connect("t", "noisy", fmt.Sprint(i)), heapLimit) {
					flights = ThrottledInFlight
				}
				equal(t, "deliveries", do(s, one, sending(flights)), Done)
				do(s, one, closeStored)
			}
			if heapLimit > 0 && s.HeapBytes() > 2*heapLimit {
				t.Errorf("the sessions take %d bytes", s.HeapBytes())
			}
			equal(t, "the user is throttled", s.Throttles(connect("t", "noisy", "0"), heapLimit), true)
			publish := func(id uint16) Outcome { return propose(t, s, heapLimit, publishing(id, &mqtt.Message{})) }
			for id := range uint16(ThrottledInFlight) {
				equal(t, "a QoS 2 publication", publish(id+1), Done)
			}
			equal(t, "one more, and a repeated one", []Outcome{publish(100), publish(1)}, []Outcome{Full, Present})
			do(s, one, closeStored)
			equal(t, "another tenant is throttled", s.Throttles(connect("other", "quiet", "new"), heapLimit), false)
		})
	}
}

func TestWorstUnreleasedPublications(t *testing.T) {
	pooltest.CheckCharge(t, func() (any, int64) {
		s := New()
		do(s, one, storedClaim("", "u", "c"))
		for id := range uint16(14_500) {
			do(s, one, publishing(id+1, &mqtt.Message{}))
			flush(s, Refusal{})
		}
		return s, s.HeapBytes()
	})
}

func TestOneUserCannotFillTheRetainedStore(t *testing.T) {
	s := New()
	retain := func(topic string, bytes int) Outcome {
		m := &mqtt.Message{Topic: topic, Retain: true, Payload: make([]byte, bytes)}
		outcome := propose(t, s, 0, publishing(0, m))
		flush(s, Refusal{})
		return outcome
	}
	const bytes = 60 << 10
	do(s, one, storedClaim("t", "noisy", "a"))
	for i := 0; retain(fmt.Sprint(i), bytes) == Done; i++ {
	}
	if used, most := s.usage["t"][retainedBytes], tenantBudget[retainedBytes]*7/8; used > most || used < most-2*bytes {
		t.Errorf("the user has %d bytes, want about %d", used, most)
	}
	equal(t, "a replacement", retain("0", bytes), Done)
	equal(t, "a removal", retain("1", 0), Done)
	equal(t, "a message in its place", retain("1", bytes), Done)
	do(s, one, closeStored)
	do(s, one, storedClaim("t", "quiet", "b"))
	equal(t, "another user", retain("quiet", bytes), Done)
	do(s, leader, &DropTenant{"t"})
	equal(t, "users that remain", len(s.retainedBy), 0)
}

// The bytes are those of level 10: a lease, and the will 2 of the user "ada", which is due.
const dueWillCheckpoint = "820201010200010000000001020200000000000177000000000000000000000080d0cceeceeff1ffff01" +
	"00000000010203616461"

func TestDueWillKeepsItsUser(t *testing.T) {
	claim := &Claim{Connect{Terms: Terms{Key: Key{Name: "c"}, User: "ada", Will: &mqtt.Message{Topic: "w"}}}}
	s, restored := New(), New()
	do(s, one, claim)
	do(s, one, &Close{})
	equal(t, "bytes", fmt.Sprintf("%x", Encode(s)), dueWillCheckpoint)
	equal(t, "error", Decode(Encode(s), restored), nil)
	equal(t, "user", restored.Wills[2].User, "ada")
	do(restored, leader, &RouteWill{ID: 2})
	equal(t, "users that remain", len(restored.WillUsers), 0)

	older := New()
	do(older, one, &claim.Connect)
	do(older, one, &Close{})
	equal(t, "the format before the first Claim", Encode(older)[0], format)
}
