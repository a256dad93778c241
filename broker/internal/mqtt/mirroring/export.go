package mirroring

import (
	"iter"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// statelessEpoch is the epoch of a source that has never served MQTT.
const statelessEpoch = 1

// EmptyPage answers a request at a source that has never served MQTT.
func EmptyPage(req Request) *Page {
	return &Page{Mark: Mark{Epoch: statelessEpoch}, Full: req.Since.Epoch != statelessEpoch}
}

// exporter builds one page.
type exporter struct {
	*Source
	state *state.State
	page  *Page
	bytes int
	bases state.Positions
	// known says of each partition ID that the page has met whether the target has that partition.
	known  map[api.PartitionID]bool
	groups map[string]bool // the filters of the groups that the page has handled
}

// Page returns the answer, before Restrict. The caller holds the state's read lock.
func (src *Source) Page(s *state.State, j *Journal) *Page {
	e := &exporter{Source: src, state: s, bases: src.bases(s), known: map[api.PartitionID]bool{},
		groups: map[string]bool{}}
	fingerprint := src.fingerprint(e.bases)
	e.page = &Page{Mark: j.mark(fingerprint)}
	candidates, ok := j.since(src.req.Since, fingerprint)
	if !ok {
		candidates, e.page.Full = s.Items(src.tenant), true
	}
	items := firstItems(candidates, src.req.After, pageItems+1)
	for i, item := range items {
		if i == pageItems || e.bytes >= pageBytes {
			e.page.Last = items[i-1]
			break
		}
		e.add(item)
	}
	return e.page
}

// firstItems returns, in order, up to n items that follow one and have its tenant.
func firstItems(all iter.Seq[state.Item], after state.Item, n int) (items []state.Item) {
	var bound *state.Item
	trim := func() {
		slices.SortFunc(items, state.Item.Compare)
		if len(items) >= n {
			items, bound = items[:n], new(items[n-1])
		}
	}
	for item := range all {
		if item.Tenant == after.Tenant && item.Compare(after) > 0 && (bound == nil || item.Compare(*bound) < 0) {
			items = append(items, item)
		}
		if len(items) == 2*n {
			trim()
		}
	}
	trim()
	return items
}

func (e *exporter) add(item state.Item) {
	switch item.Kind {
	case state.GroupItem:
		e.addGroup(item)
	case state.SessionItem:
		e.addSession(item)
	case state.RetainedItem:
		e.addRetained(item)
	}
}

func (e *exporter) put(item state.Item, body state.Encodable, loss Reason) {
	entry := Entry{Item: item, Loss: loss}
	if body != nil {
		entry.Body = state.Encode(body)
	}
	if len(entry.Body) > itemBytesMax {
		entry.Body, entry.Loss = nil, tooLarge
	}
	if entry.Body == nil && entry.Loss == noLoss && e.page.Full {
		return
	}
	e.page.Entries = append(e.page.Entries, entry)
	e.bytes += len(item.Name) + len(entry.Body)
}

// follows reports whether an item that uses some topics follows the link. If it does not, the page notes whether it
// follows a default topic that the target lacks.
func (e *exporter) follows(used ...*metadata.Topic) bool {
	if e.hasAny(used) {
		return true
	}
	if t := e.table.Default; t != nil && !t.ReadOnly() && slices.Contains(used, t) {
		e.page.UsesDefault = true
	}
	return false
}

// lossIn returns the loss of an item that follows the link and reads some topics.
func (e *exporter) lossIn(used []*metadata.Topic) Reason {
	if slices.ContainsFunc(used, func(t *metadata.Topic) bool { return !e.has(t) && !e.returned.has(t) }) {
		return spansTopics
	}
	return noLoss
}

// shares reports whether the target has a partition, and adds it to the page if so.
func (e *exporter) shares(id api.PartitionID) bool {
	if shared, met := e.known[id]; met {
		return shared
	}
	p, shared := e.partition(id)
	if shared {
		e.page.Partitions = append(e.page.Partitions, p)
	}
	e.known[id] = shared
	return shared
}

func (e *exporter) positions(all state.Positions) state.Positions {
	out := state.Positions{}
	for id, offset := range all {
		if e.shares(id) {
			out[id] = offset
		}
	}
	if all.Named() {
		out.MarkNamed()
	}
	return out
}

// startPositions is positions for a reader of the rules' partitions. They include the bases, which the target lacks.
func (e *exporter) startPositions(all state.Positions) state.Positions {
	out := e.positions(all)
	out.Advance(e.positions(e.bases))
	return out
}

// ref returns no place for a partition that the target does not have.
func (e *exporter) ref(at state.Ref) state.Ref {
	if !e.shares(at.Partition) {
		return state.Ref{}
	}
	return at
}

func (e *exporter) addRetained(item state.Item) {
	r := e.state.RetainedOn(item.Key)
	switch to := e.table.Route(item.Name); {
	case to == nil:
	case r == nil && e.has(to.Of):
		e.put(item, nil, noLoss)
	case r != nil && e.follows(to.Of):
		e.put(item, &state.Retained{Message: r.Message, Ref: e.ref(r.Ref)}, noLoss)
	}
}

// outlasts reports whether the target gets a member of a group.
func (e *exporter) outlasts(g *state.Group) bool {
	for x := range g.Members() {
		if x.Expiry > 0 && e.exports(x.Mirror) {
			return true
		}
	}
	return false
}

func (e *exporter) addGroup(item state.Item) {
	if e.groups[item.Name] {
		return
	}
	e.groups[item.Name] = true
	g := e.state.Group(item.Key)
	var used []*metadata.Topic
	if g != nil && e.exports(g.Mirror) && e.outlasts(g) {
		used = e.readBy(item.Name, g.Positions)
	}
	if !e.follows(used...) {
		e.put(item, nil, noLoss)
		return
	}
	out := &state.Group{Key: g.Key, Positions: e.startPositions(g.Positions), Pending: map[state.Ref]state.Conn{}}
	for at := range g.Pending {
		if e.shares(at.Partition) {
			out.Pending[at] = state.Conn{}
		}
	}
	e.put(item, out, e.lossIn(used))
}

func (e *exporter) addSession(item state.Item) {
	x := e.state.Session(item.Key)
	if x == nil || x.Expiry == 0 || !e.exports(x.Mirror) {
		e.put(item, nil, noLoss)
		return
	}
	used := e.usedBy(x)
	if !e.follows(used...) {
		loss := noLoss
		if len(x.Inbound) > 0 && e.servesMQTT() { // it may publish to the link's topics
			loss = unreleased
		}
		e.put(item, nil, loss)
		return
	}
	out, loss := e.session(x), e.lossIn(used)
	for name := range x.Subscriptions {
		g := e.state.Group(state.Key{Tenant: e.tenant, Name: name})
		if g == nil {
			continue
		}
		e.addGroup(state.Item{Kind: state.GroupItem, Key: g.Key})
		if read := e.readBy(name, g.Positions); loss == noLoss && len(read) > 0 && !e.hasAny(read) {
			loss = groupStays
		}
	}
	if x.Will != nil && x.Owner == (state.Conn{}) {
		if !e.has(e.storing(x.Will)) {
			loss = spansTopics
		} else if e.hasDemoted(x) {
			out.Will, out.WillDelay = x.Will, x.WillDelay
		}
	}
	e.put(item, out, loss)
}

// session returns the copy of a session, without its will.
func (e *exporter) session(x *state.Session) *state.Session {
	out := &state.Session{Terms: state.Terms{Key: x.Key, User: x.User, Expiry: x.Expiry},
		Subscriptions: map[string]state.Subscription{}, Flights: map[uint16]state.Flight{}}
	if x.Owner == (state.Conn{}) {
		out.DisconnectedMs = x.DisconnectedMs
	}
	if len(x.Subscriptions) > 0 {
		out.Positions = e.startPositions(x.Positions)
	}
	for name, sub := range x.Subscriptions {
		sub.Since = e.positions(sub.Since)
		if b := sub.Backlog; b != nil {
			sub.Backlog = &state.Backlog{QoS: b.QoS, NoLocal: b.NoLocal, End: e.positions(b.End)}
		}
		out.Subscriptions[name] = sub
	}
	for id, f := range x.Flights {
		f.Ref = e.ref(f.Ref)
		out.Flights[id] = f
	}
	if e.hasDemoted(x) {
		out.Inbound = maps.Clone(x.Inbound)
	}
	return out
}
