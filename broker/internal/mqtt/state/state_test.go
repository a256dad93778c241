package state

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/record"
)

func equal[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

// batchOf returns the next batch of a lease, or one of the leader.
func batchOf(s *State, c Conn, change Change) *Batch {
	b := &Batch{Lease: c.Lease, Sequence: 1, Commands: []Command{{c.Number, change}}}
	if tagOf(change) >= firstLeaderTag {
		b.Lease = 0
	} else if l := s.Leases[c.Lease]; l != nil {
		b.Sequence, b.Acknowledged = l.Sequence+1, l.Acknowledged+uint64(len(l.Events))
	}
	return b
}

func do(s *State, c Conn, change Change) Outcome {
	outcomes, _ := s.Apply(batchOf(s, c, change))
	return outcomes[0]
}

var leader, one, two = Conn{}, Conn{1, 1}, Conn{2, 1}

func flush(s *State, refusal Refusal) {
	do(s, leader, &Appended{At: Ref{Partition: 1}, Producer: s.Outboxes[1].Producer, Refusal: refusal,
		Split: refusal.Text != ""})
}

func TestTakeoverFencesAndKeepsPacketIDs(t *testing.T) {
	s, connect := New(), &Connect{Terms: Terms{User: "ada", Expiry: 9}}
	publish := &Publish{To: 1, Message: &mqtt.Message{Topic: "a"}, PacketID: 7}
	b := batchOf(s, one, connect)
	for range 2 {
		outcomes, _ := s.Apply(b)
		equal(t, "a repeated batch", outcomes, []Outcome{Done})
	}
	do(s, one, publish)
	equal(t, "another user", do(s, two, &Connect{Terms: Terms{User: "bob"}, CleanStart: true}), NotOwner)
	equal(t, "the same user", do(s, two, connect), Present)
	equal(t, "events", s.Leases[1].Events, []Event{{Kind: TakenOver, Conn: 1}})
	equal(t, "the old connection", do(s, one, &Release{7}), Fenced)
	equal(t, "a repeated publication", do(s, two, publish), Present)
	equal(t, "entries", len(s.Outboxes[1].Entries), 1)
}

func TestWillsAndExpiry(t *testing.T) {
	resume := &Connect{Terms: Terms{Expiry: 9}}
	for name, c := range map[string]struct {
		delay           uint32
		changes         []Change
		wills, sessions int
	}{
		"lost":               {0, []Change{&Close{Expiry: 9}}, 1, 1},
		"disconnected":       {0, []Change{&Close{true, 9}, &Expire{9000}}, 0, 0},
		"before the delay":   {5, []Change{&EndLease{1}, &Expire{4999}}, 0, 1},
		"after the delay":    {5, []Change{&EndLease{1}, &Expire{5000}, &Expire{8999}}, 1, 1},
		"the session ends":   {60, []Change{&EndLease{1}, &Expire{9000}}, 1, 0},
		"resumed in time":    {5, []Change{&EndLease{1}, resume, &Expire{9000}}, 0, 1},
		"replaced by a new":  {5, []Change{&EndLease{1}, &Connect{CleanStart: true}}, 1, 1},
		"the tenant is gone": {0, []Change{&DropTenant{}}, 0, 0},
	} {
		s := New()
		do(s, one, &Connect{Terms: Terms{Expiry: 9, WillDelay: c.delay, Will: &mqtt.Message{Topic: "w"}}})
		for _, change := range c.changes {
			do(s, one, change)
		}
		equal(t, name, []int{len(s.Wills), len(s.Sessions)}, []int{c.wills, c.sessions})
	}
}

func TestRefusalFailsOneMessage(t *testing.T) {
	s := New()
	do(s, one, &Connect{})
	for i, topic := range []string{"a", "bad", "c"} {
		do(s, one, &Publish{To: 1, PacketID: uint16(i + 1),
			Message: &mqtt.Message{Topic: topic, Payload: []byte{1}, Retain: true}})
	}
	for o := s.Outboxes[1]; o.Sealed > 0; {
		var refusal Refusal
		if slices.ContainsFunc(o.Entries[:o.Sealed], func(e *Entry) bool { return e.Message.Topic == "bad" }) {
			refusal = Refusal{api.CodeInvalidRecord, "invalid"}
		}
		flush(s, refusal)
	}
	equal(t, "packet IDs", sortedKeys(s.SessionOf(one).Inbound), []uint16{1, 3})
	equal(t, "retained messages", len(s.Retained[""]), 2)
}

func TestRetainedPagesAndLimit(t *testing.T) {
	s, payload := New(), make([]byte, 50<<10)
	do(s, one, &Connect{Terms: Terms{Key: Key{Tenant: "t"}}})
	retain := func(topic string, payload []byte) Outcome {
		defer flush(s, Refusal{})
		return do(s, one, &Publish{To: 1, Message: &mqtt.Message{Topic: topic, Payload: payload, Retain: true}})
	}
	topics := []string{"$s/a", "/a", "a", "a.b", "a/", "a/b", "a/b/c", "a/c", "ab", "b/b"}
	for _, topic := range slices.Backward(topics) {
		retain(topic, payload)
	}
	for _, pattern := range []string{"#", "a/#", "a/+", "+/b", "/+", "a", "a/a", "$s/#"} {
		got := []string{}
		for page := (Page{Next: "\x00"}); page.Next != ""; {
			page = s.MatchRetained("t", pattern, page.Next)
			for _, r := range page.Messages {
				got = append(got, r.Message.Topic)
			}
		}
		equal(t, pattern, got,
			slices.DeleteFunc(slices.Clone(topics), func(n string) bool { return !filter.Match(pattern, n) }))
	}
	for i := range tenantBudget[retainedBytes] / len(payload) {
		retain(fmt.Sprint(i), payload)
	}
	equal(t, "add, replace, delete and add in a full store",
		[]Outcome{retain("z", payload), retain("a", payload), retain("a", nil), retain("z", payload)},
		[]Outcome{Full, Done, Done, Done})
}

func randomBatch(rng *rand.Rand, s *State) *Batch {
	pick := func(list ...string) string { return list[rng.IntN(len(list))] }
	some := func(ids []uint64) uint64 { return append(ids, 0)[rng.IntN(len(ids)+1)] }
	c, id, yes := Conn{1 + rng.Uint64N(2), rng.Uint64N(2)}, uint16(rng.IntN(3)), rng.IntN(4) == 0
	tenant, name := tenancy.Key(pick("", "t")), pick("a", "#", "$share/g/a")
	m := &mqtt.Message{Topic: pick("a", "b"), Payload: []byte(pick("", "x")), Retain: !yes, Expires: id == 0,
		Properties: []mqtt.Property{{Name: "n", Value: "v"}}, ClientID: pick("a", "b")}
	client := Key{tenant, m.ClientID}
	share := Share{some(sortedKeys(s.Groups)), Ref{1, record.Offset(rng.IntN(4))}}
	var producer api.ProducerID
	if o := s.Outboxes[1]; o != nil {
		producer = o.Producer
	}
	link, item := pick("x", "y"), Item{ItemKind(1 + id), Key{tenant, pick("a", "b", name)}}
	copied := &Session{Terms: Terms{client, "u", rng.Uint32N(4), 1, m, 5}, DisconnectedMs: int64(id),
		Subscriptions: map[string]Subscription{name: {mqtt.Subscription{Filter: name}, Positions{1: 1}, nil}},
		Flights:       map[uint16]Flight{1: {Order: 1, PacketID: 1}}}
	all := []Change{
		&Decline{share}, &Discard{share}, &Stall{1, producer},
		&Claim{Connect{Terms{client, "u", rng.Uint32N(4), rng.Uint32N(3), m, 5}, yes, yes}},
		&Connect{Terms{Key{tenant, pick("a", "b")}, "u", rng.Uint32N(4), rng.Uint32N(3), m, 5}, yes, yes},
		&Subscribe{Subscription{mqtt.Subscription{Filter: name, QoS: 1}, Positions{1: 1}, nil}},
		&Resubscribe{Subscription{mqtt.Subscription{Filter: name}, nil, &Backlog{1, yes, Positions{1: 3}}}},
		&Progress{Sent: []Flight{{PacketID: id, RetainedTopic: name}}, Positions: Positions{1: 2}},
		&Progress{Completed: []uint16{id}, Released: []uint16{1}, Settled: []Share{share}},
		&Publish{1, m, id, 1}, &Assign{share, c}, &RouteWill{some(sortedKeys(s.Wills)), 1},
		&Appended{share.Ref, producer, Refusal{Text: pick("", "no")}, yes}, &Release{id}, &Unsubscribe{name},
		&Close{yes, rng.Uint32N(3)}, &Expire{rng.Int64N(3000)}, &Adopt{share.Ref}, &Forget{1},
		&Skip{share.Group, Positions{1: 2}}, &SetProducer{1, producer, api.ProducerID{ID: 5}},
		&Withdraw{client}, &Evict{client, c}, &Closing{Close{yes, rng.Uint32N(3)}}, &Delete{client, Idle{yes, 0}},
		&CopySession{link, copied}, &Promote{link}, &Demote{link, item}, &DropCopy{link, item},
		&CopyGroup{link, &Group{Key: Key{tenant, "$share/g/a"}, Pending: map[Ref]Conn{share.Ref: {}}}},
		&CopyRetained{tenant, &Retained{Message: m}},
		&ExpireRetained{tenant, 5000}, &EndLease{c.Lease}, &DropTenant{tenant},
	}
	return batchOf(s, c, all[min(rng.IntN(len(all)), rng.IntN(len(all)))])
}

// A replica that restarts from its checkpoint before each decoded command agrees with one that never does.
func TestReplicasAgree(t *testing.T) {
	rng, s := rand.New(rand.NewPCG(1, 2)), New()
	for i := range 2000 {
		b, decoded, restored := randomBatch(rng, s), &Batch{}, New()
		what := fmt.Sprintf("step %d, %T", i, b.Commands[0].Change)
		equal(t, what, []error{Decode(Encode(s), restored), Decode(Encode(b), decoded)}, []error{nil, nil})
		s.Apply(b)
		restored.Apply(decoded)
		equal(t, what, []any{restored.usage, restored.combined, len(restored.timed), restored.unstored,
			restored.HeapBytes()},
			[]any{s.usage, s.combined, len(s.timed), s.unstored, s.HeapBytes()})
		equal(t, what, Encode(restored), Encode(s))
		nowMs := int64(i%7) * 1000
		equal(t, what, s.AnyDue(nowMs), restored.AnyDue(nowMs))
	}
}

func FuzzDecode(f *testing.F) {
	rng, s := rand.New(rand.NewPCG(3, 4)), New()
	for range 60 {
		b := randomBatch(rng, s)
		f.Add(Encode(s), Encode(b))
		s.Apply(b)
	}
	f.Fuzz(func(t *testing.T, checkpoint, command []byte) {
		s, again, b := New(), New(), &Batch{}
		if Decode(checkpoint, s) != nil {
			s = New()
		}
		if err := Decode(Encode(s), again); err != nil || !bytes.Equal(Encode(s), Encode(again)) {
			t.Fatalf("the state changes in a round trip: %v", err)
		}
		if Decode(command, b) == nil {
			s.Apply(b)
		}
	})
}
