package mirroring

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/record"
)

func equal[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("%s: got %+v, want %+v", what, got, want)
	}
}

func deletion(clientID string) state.Change { return &state.Delete{Client: state.Key{Name: clientID}} }

func TestTrafficFollowsTheChanges(t *testing.T) {
	const n = 2*pageItems + 100
	l := newLink(t, 10)
	var sessions []*state.Session
	for i := range n {
		sessions = append(sessions, session(fmt.Sprint("device-", i), "sensors/a", 5))
	}
	l.source.add(sessions...)
	l.source.apply(retained("sensors/a", pageBytes), retained("sensors/b", 1), retained("other", 1))
	equal(t, "the first round", l.round(), traffic{4, n + 2, n + 2})
	equal(t, "an idle round", l.round(), traffic{1, 0, 0})

	l.source.apply(deletion("device-1"), retained("sensors/b", 0), retained("sensors/c", 1), retained("other", 2))
	equal(t, "a round with three changes", l.round(), traffic{1, 3, 3})
	l.source.journal.Stop()
	equal(t, "a round with a new coordinator", l.round(), traffic{4, n + 1, 0})

	l.source.journal.Stop()
	l.source.apply(deletion("device-0"), deletion("device-9999"), retained("sensors/c", 0))
	equal(t, "deletions that no journal has", l.round().commands, 3)
	equal(t, "sessions", len(l.target.state.Sessions), n-3)
	equal(t, "losses", l.progress.Lost(tenancy.Default), nil)
}

func TestFullJournalLosesNoChange(t *testing.T) {
	l := newLink(t, 10)
	l.source.add(session("device", "sensors/a", 5))
	l.round()
	l.source.apply(deletion("device"))
	for i := range JournalBytes/60_000 + 1 {
		l.source.apply(retained(fmt.Sprintf("sensors/%060000d", i), 0))
	}
	equal(t, "the journal's memory", l.source.journal.Bytes(), 0)
	l.round()
	equal(t, "the copy", l.copyOf("device"), nil)
}

func TestPositionsCatchUpWithTheMirror(t *testing.T) {
	l := newLink(t, 0)
	for i := range record.Offset(6) { // each round finds another session ahead of the mirror
		name := fmt.Sprint("device-", i)
		x := session(name, "sensors/a", i+1)
		x.Flights = map[uint16]state.Flight{3: {PacketID: 3, QoS: 1, Ref: state.Ref{Partition: sourceID, Offset: i}}}
		l.source.add(x)
		l.ends[0].Offset = i
		if cost := l.round(); cost.entries > 3 {
			t.Fatalf("round %d repeats %d entries", i, cost.entries)
		}
		equal(t, "the limited position", l.copyOf(name).Positions, state.Positions{targetID: i})
		equal(t, "flights beyond the end", len(l.copyOf(name).Flights), 0)
		if i > 0 {
			earlier := l.copyOf(fmt.Sprint("device-", i-1))
			equal(t, "the earlier position", earlier.Positions, state.Positions{targetID: i})
			equal(t, "the earlier flight", earlier.Flights[3].Ref, state.Ref{Partition: targetID, Offset: i - 1})
		}
	}
}

func TestPartitionThatIsNotReadyKeepsItsPositions(t *testing.T) {
	l := newLink(t, 10)
	x := session("device", "sensors/a", 8)
	x.Flights = map[uint16]state.Flight{3: {PacketID: 3, QoS: 1, Ref: state.Ref{Partition: sourceID, Offset: 6}}}
	l.source.add(x)
	l.round()
	ends := l.ends
	l.ends = nil
	l.source.apply(deletion("device"))
	l.source.add(session("device", "sensors/a", 9))
	l.round()
	equal(t, "the position", l.copyOf("device").Positions, state.Positions{targetID: 6})
	l.ends = ends
	l.round()
	equal(t, "the position", l.copyOf("device").Positions, state.Positions{targetID: 9})
}

func TestGroupAdvancesAfterItsMembers(t *testing.T) {
	l, key := newLink(t, 10), state.Key{Name: "$share/pool/sensors/a"}
	sessions := []*state.Session{session("worker", key.Name, 0)}
	for i := range pageItems {
		sessions = append(sessions, session(fmt.Sprint("device-", i), "sensors/a", 0))
	}
	l.source.add(sessions...)
	l.round()
	l.source.apply(&state.Skip{Group: l.source.state.Group(key).ID, To: state.Positions{sourceID: 7}})
	_, err := l.load(l.export(Request{}).Encode(), state.Item{})
	equal(t, "the error", err, nil)
	equal(t, "after the first page", l.target.state.Group(key).Positions[targetID], 0)
	l.source.journal.Stop()
	l.round()
	equal(t, "after the pass", l.target.state.Group(key).Positions[targetID], 7)
}

func TestSharedFlightOutlastsPartitionThatIsNotReady(t *testing.T) {
	l, x := newLink(t, 10), session("worker", "$share/pool/sensors/a", 0)
	x.Flights = map[uint16]state.Flight{3: {PacketID: 3, QoS: 2, Ref: state.Ref{Partition: sourceID, Offset: 6}}}
	l.source.add(x)
	l.round()
	l.ends = nil
	l.source.journal.Stop()
	l.round()
	equal(t, "the flight", l.copyOf("worker").Flights[3].Ref, state.Ref{Partition: targetID, Offset: 6})
}

func TestTargetKeepsItsOwnRetainedMessages(t *testing.T) {
	l := newLink(t, 10)
	for _, topic := range []string{"sensors/both", "sensors/own"} {
		own := retained(topic, 1)
		own.Retained.Ref.Partition = targetID + 1 // the default topic stored it before the mirror existed
		l.target.apply(own)
	}
	l.source.apply(retained("sensors/both", 2))
	equal(t, "commands", l.round().commands, 0)
	equal(t, "losses", l.progress.losses, Losses{{state.RetainedItem, inUse, 1, "sensors/both"}})
}

func TestRecreatedTopicGetsNewPositions(t *testing.T) {
	l := newLink(t, 10)
	l.source.add(session("device", "sensors/a", 5))
	l.progress.Track([]*metadata.Topic{{ID: [16]byte{1}}})
	l.round()
	l.target.rules = newCluster(t, 21).rules
	l.progress.Track([]*metadata.Topic{{ID: [16]byte{2}}})
	l.round()
	equal(t, "the position", l.copyOf("device").Positions[21], 5)
}

func TestDeletedLinkLeavesOnlyPromotedSessions(t *testing.T) {
	for _, promoted := range []bool{false, true} {
		l := newLink(t, 10)
		l.source.add(session("device", "$share/pool/sensors/a", 5))
		l.round()
		want := 0
		if promoted {
			l.target.rules.Metadata.Topic("sensors").Mirror = &metadata.TopicMirror{Mode: metadata.MirrorWritable}
			want = 1
		}
		s := l.target.state
		l.target.apply(Promotions(l.target.rules, s)...)
		equal(t, "sessions, groups and links", []int{len(s.Sessions), len(s.Groups), len(s.Links)}, []int{want, want, 0})
	}
}

func TestUnreleasedPacketIDs(t *testing.T) {
	l := newLink(t, 10)
	moving, staying := session("moving", "sensors/a", 5), session("staying", "other", 0)
	moving.Inbound, staying.Inbound = map[uint16]uint64{7: 0}, map[uint16]uint64{7: 0}
	l.source.add(moving, staying)
	l.final = true
	l.round()
	equal(t, "packet IDs without a switchover", len(l.copyOf("moving").Inbound), 0)
	equal(t, "losses", l.progress.losses, Losses{{state.SessionItem, unreleased, 1, "staying"}})
}

func TestBases(t *testing.T) {
	l := newLink(t, 10)
	l.source.apply(&state.Adopt{Base: state.Ref{Partition: sourceID, Offset: 4}})
	l.source.add(session("device", "sensors/a", 0))
	l.round()
	equal(t, "the position", l.copyOf("device").Positions, state.Positions{targetID: 4})
	l.target.apply(&state.Adopt{Base: state.Ref{Partition: targetID, Offset: 6}})
	l.source.journal.Stop()
	l.round()
	equal(t, "losses", l.progress.losses, Losses{{state.SessionItem, beforeBase, 1, "device"}})
}

func TestLossesLastUntilTheirCauseIsGone(t *testing.T) {
	l := newLink(t, 10)
	l.source.add(session("device", "$share/pool/sensors/a", 5))
	l.target.add(session("device", "$share/pool/sensors/a", 0))
	l.target.apply(retained("other", 32<<20-1000)) // nearly the whole budget
	l.source.apply(retained("sensors/a", 2000))
	for range 2 {
		equal(t, "commands", l.round().commands, 0)
		equal(t, "losses", l.progress.losses, Losses{{state.SessionItem, inUse, 1, "device"},
			{state.RetainedItem, noRoom, 1, "sensors/a"}, {state.GroupItem, inUse, 1, "$share/pool/sensors/a"}})
	}
	l.target.apply(deletion("device"), retained("other", 0))
	equal(t, "commands", l.round().commands, 3)
	equal(t, "losses", l.progress.Lost(tenancy.Default), nil)
}

func TestInvalidSessionsAreNotCopied(t *testing.T) {
	withSubscription := func(filter string, change func(*state.Subscription)) func(*state.Session) {
		return func(x *state.Session) {
			sub := state.Subscription{Subscription: mqtt.Subscription{Filter: filter}, Since: state.Positions{}}
			change(&sub)
			x.Subscriptions[filter] = sub
		}
	}
	named := func(sub *state.Subscription) { sub.Since.MarkNamed() }
	for name, spoil := range map[string]func(*state.Session){
		"another tenant":        func(x *state.Session) { x.Key.Tenant = tenancy.NewKey("acme") },
		"another tenant's user": func(x *state.Session) { x.User = tenancy.NewKey("acme").Qualify("ada") },
		"no expiry":             func(x *state.Session) { x.Expiry = 0 },
		"packet ID 0":           func(x *state.Session) { x.Inbound = map[uint16]uint64{0: 0} },
		"a flight with QoS 0":   func(x *state.Session) { x.Flights = map[uint16]state.Flight{1: {PacketID: 1}} },
		"a reserved will":       func(x *state.Session) { x.Will = &mqtt.Message{Topic: "$SYS/a", ClientID: "device"} },
		"a malformed filter":    withSubscription("a/#/b", func(*state.Subscription) {}),
		"QoS 3":                 withSubscription("a", func(sub *state.Subscription) { sub.QoS = 3 }),
		"a mark without a name": withSubscription("a", named),
		"a name with a key":     withSubscription("$topic/sensors/a", named),
	} {
		l, x := newLink(t, 10), session("device", "sensors/a", 5)
		spoil(x)
		item := state.Item{Kind: state.SessionItem, Key: state.Key{Name: "device"}}
		result, err := l.load((&Page{Entries: []Entry{{Item: item, Body: state.Encode(x)}}}).Encode(), state.Item{})
		equal(t, name, []any{err, l.target.commands, result.Losses},
			[]any{nil, 0, Losses{{state.SessionItem, invalid, 1, "device"}}})
	}
}

// authority allows the MQTT topics that contain "public".
type authority struct{ ops.Authority }

func (authority) Rules() ops.Rules { return onlyPublic{} }

type onlyPublic struct{ ops.Rules }

func (onlyPublic) IsSuperUser(*api.Caller) bool { return false }

func (onlyPublic) AllowsFilter(_ *api.Caller, _ api.Operation, name string) bool {
	return strings.Contains(name, "public")
}

func TestPagesEndAtNamesThatTheUserMaySee(t *testing.T) {
	l, who := newLink(t, 10), &ops.Permissions{Authority: authority{}, Who: &api.Caller{}}
	l.source.apply(retained("sensors/1/public", 1), retained("sensors/2/secret", pageBytes),
		retained("sensors/3/public", 1))
	var got []string
	var skipped *Page
	for req, more := (Request{}), true; more; {
		page := l.export(req)
		page.Continue(skipped)
		skipped = page
		if page.Restrict(who, req.After) {
			skipped = nil
			equal(t, "a secret name", strings.Contains(string(page.Encode()), "secret"), false)
			equal(t, "denied", page.Denied, true)
			for _, e := range page.Entries {
				got = append(got, e.Item.Name)
			}
		}
		req.After, more = page.Last, page.More()
	}
	equal(t, "topics", got, []string{"sensors/1/public", "sensors/3/public"})
}

// No reply changes the target's own state, puts a position beyond the end, or makes the checkpoint unreadable.
func FuzzPage(f *testing.F) {
	seed := newLink(f, 10)
	x := session("device", "$share/pool/sensors/a", 50)
	x.Flights = map[uint16]state.Flight{3: {PacketID: 3, QoS: 2, Ref: state.Ref{Partition: sourceID, Offset: 6}}}
	seed.source.add(x, session("own", "sensors/#", 5))
	seed.source.apply(retained("sensors/a", 3))
	f.Add(seed.export(Request{}).Encode())
	f.Add(Request{Since: Mark{1, 2}, After: state.Item{Kind: state.SessionItem}}.Encode())
	f.Fuzz(func(t *testing.T, page []byte) {
		if req, err := DecodeRequest(page); err == nil {
			newLink(t, 10).export(req)
		}
		l := newLink(t, 10)
		l.target.add(session("own", "sensors/own", 0))
		l.target.apply(retained("other", 1))
		own := func() [][]byte {
			return [][]byte{state.Encode(l.copyOf("own")), state.Encode(l.target.state.RetainedOn(state.Key{Name: "other"}))}
		}
		before := own()
		if _, err := l.load(page, state.Item{}); err != nil {
			return
		}
		equal(t, "the target's own state", own(), before)
		equal(t, "the checkpoint", state.Decode(state.Encode(l.target.state), state.New()), nil)
		for _, x := range l.target.state.Sessions {
			equal(t, "a position within the mirror", x.Positions[targetID] <= 10 && x.Key.Tenant == tenancy.Default, true)
		}
	})
}
