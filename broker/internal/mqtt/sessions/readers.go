package sessions

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/fanout"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/record"
)

type readersRequest struct{ topic, name string }

// methodReaders needs feature.Readers.
var methodReaders = calls.Method[readersRequest, readers.List]{Number: peercall.ReadersMQTT,
	Request: func(f *calls.Fields, r *readersRequest) {
		calls.String(f, &r.topic)
		calls.String(f, &r.name)
	},
	Response: func(f *calls.Fields, l *readers.List) {
		calls.List(f, &l.Readers, readerFields)
		calls.Int(f, &l.Omitted)
	}}

func readerFields(f *calls.Fields, r *readers.Reader) {
	calls.String(f, &r.Kind)
	calls.String(f, &r.Name)
	calls.String(f, &r.Protocol)
	calls.Bool(f, &r.Durable)
	for _, figure := range []*int64{&r.Backlog, &r.AgeMs, &r.InFlight, &r.Clients} {
		calls.Int(f, figure)
	}
	partitions := slices.Sorted(maps.Keys(r.Positions))
	calls.List(f, &partitions, calls.Int)
	positions := make(map[int32]record.Offset, len(partitions))
	for _, p := range partitions {
		offset := r.Positions[p]
		calls.Int(f, &offset)
		positions[p] = offset
	}
	r.Positions = positions
}

// Readers lists the persistent sessions and the shared subscriptions that can get a topic's records, or only those
// with a name. Beyond readers.ListMax of a kind, it keeps the first names. It leaves the ages to its caller.
func (s *Service) Readers(ctx context.Context, topic, name string) (readers.List, error) {
	return administer(ctx, s, methodReaders, readersRequest{topic, name})
}

// census collects the readers of one topic. One goroutine uses it.
type census struct {
	tenant   tenancy.Key
	selected topicFilters
	sources  rules.Sources
	list     []*readers.Reader
	omitted  int64
	backlogs map[api.PartitionID][]*fanout.Backlog
	of       map[*fanout.Backlog]*readers.Reader
}

func (c *coordinator) onReaders(ctx context.Context, req readersRequest) (list readers.List, _ error) {
	set, err := c.currentRules(ctx)
	if err == nil {
		err = c.confirm(ctx)
	}
	if err != nil || set.Metadata.Topic(req.topic) == nil {
		return list, err
	}
	found := newCensus(set, req.topic)
	if err := c.read(func(s *state.State) { found.collect(s, req.name) }); err != nil {
		return list, err
	}
	if len(found.backlogs) > 0 {
		// The count must not use up the attempt, or the caller would get no list at all.
		ctx, cancel := context.WithTimeout(ctx, min(attemptTimeout, c.Route.CallTimeout)/2)
		defer cancel()
		partitions := set.Metadata.Topic(req.topic).Partitions
		found.count(ctx, c.space(found.tenant).hub, endsOf(ctx, c.Service, partitions))
	}
	for _, r := range found.list {
		list.Readers = append(list.Readers, *r)
	}
	list.Omitted = found.omitted
	return list, nil
}

// endsOf lacks the partitions whose leaders do not answer.
func endsOf(ctx context.Context, s *Service, partitions []*metadata.Partition) map[int32]record.Offset {
	ends := map[int32]record.Offset{}
	for i, status := range s.Route.Statuses(ctx, partitions) {
		if status.Leads {
			ends[partitions[i].Partition] = status.HighWatermark
		}
	}
	return ends
}

func newCensus(set *rules.Set, topic string) *census {
	tenant, local := tenancy.Split(topic)
	c := &census{tenant: tenant, selected: selectTopics(tenant, set.Of(tenant), []string{topic}),
		sources:  set.NamedSources(tenant, mqtt.NamedPrefix+local),
		backlogs: map[api.PartitionID][]*fanout.Backlog{}, of: map[*fanout.Backlog]*readers.Reader{}}
	for id, source := range set.Of(tenant).Sources {
		if source.Topic == topic {
			c.sources[id] = source
		}
	}
	return c
}

// firstNames keeps the readers.ListMax items with the first names, and counts the others.
type firstNames[T any] struct {
	name    func(T) string
	items   []T
	omitted int64
}

func (f *firstNames[T]) add(item T) {
	f.items = append(f.items, item)
	if len(f.items) == 2*readers.ListMax {
		f.trim()
	}
}

func (f *firstNames[T]) trim() []T {
	slices.SortFunc(f.items, func(a, b T) int { return strings.Compare(f.name(a), f.name(b)) })
	kept := min(len(f.items), readers.ListMax)
	f.omitted += int64(len(f.items) - kept)
	f.items = f.items[:kept]
	return f.items
}

func (c *census) collect(s *state.State, name string) {
	wanted := func(k state.Key) bool { return k.Tenant == c.tenant && (name == "" || k.Name == name) }
	sessions := firstNames[*state.Session]{name: func(x *state.Session) string { return x.Key.Name }}
	for _, x := range s.Sessions {
		if x.Expiry > 0 && wanted(x.Key) && len(c.own(x)) > 0 {
			sessions.add(x)
		}
	}
	for _, x := range sessions.trim() {
		c.addSession(s, x)
	}
	groups := firstNames[*state.Group]{name: func(g *state.Group) string { return g.Key.Name }}
	for _, g := range s.Groups {
		if wanted(g.Key) && c.selected.matches(g.Key.Name) {
			groups.add(g)
		}
	}
	for _, g := range groups.trim() {
		c.addGroup(s, g)
	}
	c.omitted = sessions.omitted + groups.omitted
}

// own returns the subscriptions of a session that can match the topic's records and are not shared.
func (c *census) own(x *state.Session) (subs []state.Subscription) {
	for name, sub := range x.Subscriptions {
		if share, _ := filter.SplitShared(name); share == "" && c.selected.matches(name) {
			subs = append(subs, sub)
		}
	}
	return subs
}

func (c *census) add(kind readers.Kind, name string) *readers.Reader {
	r := readers.New(kind, name)
	r.Backlog, r.InFlight, r.Clients, r.Positions = 0, 0, 0, map[int32]record.Offset{}
	c.list = append(c.list, &r)
	return &r
}

func (c *census) addSession(s *state.State, x *state.Session) {
	r := c.add(readers.MQTTSession, x.Key.Name)
	if x.Owner != (state.Conn{}) {
		r.Clients = 1
	}
	for _, f := range x.Flights {
		if source := c.sources[f.Ref.Partition]; source != nil && f.RetainedTopic == "" {
			r.InFlight++
			addMessages(r, source, 1, f.Ref.Offset)
		}
	}
	c.expect(s, r, fanout.Backlog{ClientID: x.Key.Name, Subscriptions: c.own(x)}, x.Positions)
}

func (c *census) addGroup(s *state.State, g *state.Group) {
	r := c.add(readers.MQTTShared, g.Key.Name)
	r.Clients, r.Durable = g.Connected(), g.Persistent()
	for ref, holder := range g.Pending {
		source := c.sources[ref.Partition]
		if source == nil {
			continue
		}
		addMessages(r, source, 1, ref.Offset)
		if holder != (state.Conn{}) {
			r.InFlight++
		}
	}
	_, subscribed := filter.SplitShared(g.Key.Name)
	subs := []state.Subscription{{Subscription: mqtt.Subscription{Filter: subscribed}}}
	if g.Positions.Named() {
		subs[0].Since = g.Positions
	}
	c.expect(s, r, fanout.Backlog{Subscriptions: subs, AtQoS0: true}, g.Positions)
}

// expect prepares the count of a reader's undelivered messages in each partition that its subscriptions read.
func (c *census) expect(s *state.State, r *readers.Reader, all fanout.Backlog, positions state.Positions) {
	for id, source := range c.sources {
		b := all
		b.From = max(positions[id], s.Bases[id])
		b.Subscriptions = slices.DeleteFunc(slices.Clone(all.Subscriptions), func(sub state.Subscription) bool {
			return sub.Since.Named() != (source.Named != "")
		})
		if len(b.Subscriptions) > 0 {
			c.backlogs[id], c.of[&b] = append(c.backlogs[id], &b), r
		}
	}
}

// count leaves a backlog unknown if one of its partitions cannot be counted.
func (c *census) count(ctx context.Context, hub *fanout.Hub, ends map[int32]record.Offset) {
	for id, backlogs := range c.backlogs {
		source := c.sources[id]
		end, ok := ends[source.Partition]
		ok = ok && hub.Count(ctx, source, end, backlogs) == nil
		for _, b := range backlogs {
			if !ok || !b.Known {
				c.of[b].Backlog = readers.Unknown
			} else if b.Messages > 0 {
				addMessages(c.of[b], source, b.Messages, b.First)
			}
		}
	}
}

func addMessages(r *readers.Reader, source *rules.Source, n int64, first record.Offset) {
	if r.Backlog != readers.Unknown {
		r.Backlog += n
	}
	if oldest, known := r.Positions[source.Partition]; !known || first < oldest {
		r.Positions[source.Partition] = first
	}
}
