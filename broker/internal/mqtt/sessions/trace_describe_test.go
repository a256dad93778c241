package sessions

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// This file puts the state into the words of the traces.

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }

// facts is the description of one part of the state.
type facts []string

func (f *facts) note(present bool, format string, args ...any) {
	if present {
		*f = append(*f, fmt.Sprintf(format, args...))
	}
}

func (f facts) String() string { return strings.Join(f, ", ") }

func describeConn(c state.Conn) string { return fmt.Sprintf("%d/%d", c.Lease, c.Number) }

func qualified(tenant tenancy.Key, name string) string {
	if tenant == tenancy.Default {
		return name
	}
	return name + " of " + string(tenant)
}

func describeEvent(lease uint64, e state.Event) string {
	conn := describeConn(state.Conn{Lease: lease, Number: e.Conn})
	switch e.Kind {
	case state.Stored:
		return fmt.Sprintf("lease %d, publication %d: %s", lease, e.ID, cmp.Or(e.Refusal.Text, "stored"))
	case state.Assigned:
		return fmt.Sprintf("%s is to deliver offset %d", conn, e.Ref.Offset)
	}
	return conn + map[state.EventKind]string{state.TakenOver: " has lost its session", state.Yield: " is to yield",
		state.Turn: " is to claim again", state.CaughtUp: " may publish", state.Blocked: " waits for disk space",
		state.Moved: " has lost its session to another cluster"}[e.Kind]
}

func describe(m *machine) map[string]string {
	s, out := m.current(), map[string]string{}
	for id := range s.Leases {
		out[fmt.Sprint("lease ", id)] = ""
	}
	for _, x := range s.Sessions {
		describeSession(x, out)
	}
	for client, queue := range s.Waiting {
		var f facts
		for _, c := range queue {
			f = append(f, describeConn(c))
		}
		out["waiting for "+client.Name] = f.String()
	}
	for _, g := range s.Groups {
		out["group "+g.Key.Name] = describeGroup(g)
	}
	for _, will := range s.Wills {
		out["due will "+will.Message.Topic] = ""
	}
	for _, o := range s.Outboxes {
		out["outbox"] = describeOutbox(o)
	}
	for tenant, messages := range s.Retained {
		for _, r := range messages {
			out["retained "+qualified(tenant, r.Message.Topic)] = fmt.Sprintf("%s, offset %d", r.Message.Payload, r.Ref.Offset)
		}
	}
	for _, offset := range s.Bases {
		out["base"] = fmt.Sprint("offset ", offset)
	}
	return out
}

func describeSession(x *state.Session, out map[string]string) {
	var f facts
	name := qualified(x.Key.Tenant, x.Key.Name)
	f.note(x.Owner != state.Conn{}, "at %s", describeConn(x.Owner))
	f.note(x.Mirror != "", "follows %s", x.Mirror)
	f.note(x.InUseElsewhere(), "in use there")
	f.note(x.Owner == state.Conn{} && !x.InUseElsewhere(), "offline since %d s", x.DisconnectedMs/1000)
	f.note(x.User != "", "user %s", x.User)
	f.note(x.Will != nil, "has a will")
	f.note(x.Behind, "behind")
	for _, offset := range x.Positions {
		f.note(true, "position %d", offset)
	}
	f.note(len(x.Inbound) > 0, "awaits PUBREL for %v", sortedKeys(x.Inbound))
	out["session "+name] = f.String()
	for filter, sub := range x.Subscriptions {
		out[fmt.Sprintf("subscription of %s to %s", name, filter)] = fmt.Sprint("from offset ", sub.Since[tracePartition])
	}
	for id, flight := range x.Flights {
		f := facts{fmt.Sprint("offset ", flight.Ref.Offset), fmt.Sprint("QoS ", flight.QoS)}
		f.note(flight.Released, "released")
		out[fmt.Sprintf("packet %d to %s", id, name)] = f.String()
	}
}

func describeGroup(g *state.Group) string {
	f := facts{fmt.Sprint("position ", g.Positions[tracePartition])}
	f.note(g.Mirror != "", "follows %s", g.Mirror)
	for _, ref := range slices.SortedFunc(maps.Keys(g.Pending), state.Ref.Compare) {
		holder := g.Pending[ref]
		f.note(holder != state.Conn{}, "%d at %s", ref.Offset, describeConn(holder))
		f.note(holder == state.Conn{}, "%d returned", ref.Offset)
	}
	return f.String()
}

func describeOutbox(o *state.Outbox) string {
	var topics []string
	for _, e := range o.Entries {
		topics = append(topics, e.Message.Topic)
	}
	var f facts
	f.note(len(topics) == 0, "empty")
	f.note(o.Sealed > 0, "batch %v", topics[:o.Sealed])
	f.note(o.Sealed < len(topics), "then %v", topics[o.Sealed:])
	f.note(o.Producer.ID != 0, "producer %d epoch %d", o.Producer.ID, o.Producer.Epoch)
	f.note(o.Stalled, "stalled")
	return f.String()
}

// derived reads the state's indexes and counters through its queries.
func derived(m *machine) any {
	s := m.current()
	out := []any{*s.Usage(func(tenancy.Key) bool { return true }), s.AnyDue(math.MaxInt64 - 1)}
	for _, tenant := range s.Tenants() {
		out = append(out, s.List(tenant, "", "", state.Idle{}))
	}
	for _, id := range sortedKeys(s.Sessions) {
		out = append(out, s.SessionOf(s.Sessions[id].Owner) != nil)
	}
	for _, id := range sortedKeys(s.Groups) {
		members, total := s.Credit(s.Groups[id])
		out = append(out, members, total, s.Groups[id].Returned())
	}
	return out
}
