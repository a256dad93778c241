package mirroring

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// Import is a page on its way to the target's coordinator.
type Import struct {
	Link     string
	Revision uint64
	// After is that of the page's request.
	After state.Item
	// Topics are those of the link that the source still has. Ends lacks the partitions that are not ready.
	Topics []string
	Ends   []End
	Page   []byte
}

// Result says what an Import has left undone.
type Result struct {
	Losses Losses
	// Needed has the ends that the mirror must reach before the page's items can be copied exactly.
	Needed []End
}

// Limits are those of the target's configuration.
type Limits struct {
	Subscriptions int   // of one session
	HeapBytes     int64 // as in state.State.Admit
}

// Target plans one Import.
type Target struct {
	scope
	*translator
	req  Import
	page *Page
	// orphans are the link's topics that the source no longer has. Their mirrors are kept, and so is their state.
	orphans   scope
	limits    Limits
	admission state.CopyAdmission
	losses    Losses
	changes   []state.Change
	items     []state.Item // of the changes
	// changedGroups keeps a group that the page creates from being written twice.
	changedGroups map[string]bool
}

// NewTarget needs current rules. It fails if the page is malformed.
func NewTarget(set *rules.Set, req Import, limits Limits) (*Target, error) {
	page, err := DecodePage(req.Page, req.After)
	if err != nil {
		return nil, err
	}
	t := &Target{scope: newScope(set, req.After.Tenant, req.Topics), req: req, page: page, limits: limits,
		orphans: newScope(set, req.After.Tenant, nil), admission: state.CopyAdmission{HeapLimit: limits.HeapBytes},
		changedGroups: map[string]bool{}}
	t.translator = newTranslator(t.scope, req.Ends, page.Partitions)
	for _, topic := range set.Metadata.MirrorTopics(req.Link) {
		t.orphans.topics[topic.Name] = !t.has(topic)
	}
	return t, nil
}

// Partitions lists the partitions that must have a base before the changes are applied. A session that resumes drops
// its positions in all others.
func (t *Target) Partitions() (ids []api.PartitionID) {
	for _, c := range t.counterparts {
		if t.rules.Source(c.id) != nil {
			ids = append(ids, c.id)
		}
	}
	for id, source := range t.table.Sources {
		if t.has(source.Of) {
			ids = append(ids, id)
		}
	}
	return ids
}

// OwnSources returns the partitions of the target's rules that do not belong to the link.
func (t *Target) OwnSources() rules.Sources {
	own := maps.Clone(t.table.Sources)
	maps.DeleteFunc(own, func(_ api.PartitionID, s *rules.Source) bool { return t.has(s.Of) || t.orphans.has(s.Of) })
	return own
}

// Plan returns the changes that make the state agree with the page. ownEnds has the ends of OwnSources, so that a copy
// does not get their history. The caller holds the state's read lock.
func (t *Target) Plan(s *state.State, ownEnds state.Positions) []state.Change {
	listed := map[state.Item]bool{}
	for _, e := range t.page.Entries {
		listed[e.Item] = true
	}
	if t.page.Full {
		for item := range s.Items(t.tenant) {
			if t.page.covers(t.req.After, item) && !listed[item] {
				t.drop(s, item)
			}
		}
	}
	var groups []Entry
	for _, e := range t.page.Entries {
		loss := noLoss
		switch {
		case len(e.Body) == 0:
			t.drop(s, e.Item)
		case e.Item.Kind == state.GroupItem:
			if g := s.Group(e.Item.Key); g == nil || g.Mirror == "" { // its members must find it
				t.copyGroup(s, e, ownEnds) // the call that advances it reports the loss
			}
			if !t.page.More() && t.page.covers(t.req.After, e.Item) {
				groups = append(groups, e)
			}
			continue
		case e.Item.Kind == state.SessionItem:
			loss = t.copySession(s, e, ownEnds)
		default:
			loss = t.copyRetained(s, e)
		}
		t.lose(e.Item, cmp.Or(loss, e.Loss))
	}
	for _, e := range groups {
		t.lose(e.Item, cmp.Or(t.copyGroup(s, e, ownEnds), e.Loss))
	}
	return t.changes
}

// Result takes the outcomes of the changes.
func (t *Target) Result(outcomes []state.Outcome) Result {
	for i, outcome := range outcomes {
		switch outcome {
		case state.NotOwner:
			t.lose(t.items[i], inUse)
		case state.Full:
			t.lose(t.items[i], noRoom)
		}
	}
	result := Result{Losses: t.losses}
	for tp, offset := range t.needed {
		result.Needed = append(result.Needed, End{tp, offset})
	}
	return result
}

func (t *Target) lose(item state.Item, why Reason) {
	if why != noLoss {
		t.losses.add(Loss{Kind: item.Kind, Reason: why, Count: 1, First: item.Name})
	}
}

func (t *Target) change(item state.Item, c state.Change) {
	if item.Kind == state.GroupItem {
		if t.changedGroups[item.Name] {
			return
		}
		t.changedGroups[item.Name] = true
	}
	t.changes, t.items = append(t.changes, c), append(t.items, item)
}

// drop removes an item if it is the link's.
func (t *Target) drop(s *state.State, item state.Item) {
	copied := false
	switch item.Kind {
	case state.GroupItem:
		g := s.Group(item.Key)
		copied = g != nil && g.Mirror == t.req.Link && !t.orphans.hasAny(t.readBy(item.Name, g.Positions))
	case state.SessionItem:
		x := s.Session(item.Key)
		copied = x != nil && x.Mirror == t.req.Link && !t.orphans.hasAny(t.usedBy(x))
	case state.RetainedItem:
		r := s.RetainedOn(item.Key)
		copied = r != nil && t.has(t.storing(r.Message)) && !t.isOwn(r.Ref)
	}
	if copied {
		t.change(item, &state.DropCopy{Link: t.req.Link, Item: item})
	}
}

// isOwn reports whether a place lies in an existing topic that does not belong to the link.
func (t *Target) isOwn(at state.Ref) bool {
	if at.Partition == 0 {
		return false
	}
	if source := t.rules.Source(at.Partition); source != nil {
		return !t.has(source.Of) && !t.orphans.has(source.Of)
	}
	p := t.rules.Metadata.PartitionOf(transport.GroupID(at.Partition))
	return p != nil && !t.topics[p.Topic] && !t.orphans.topics[p.Topic]
}

func same(a, b state.Encodable) bool { return bytes.Equal(state.Encode(a), state.Encode(b)) }

func (t *Target) copyRetained(s *state.State, e Entry) Reason {
	r := &state.Retained{}
	if state.Decode(e.Body, r) != nil || !validRetained(r, e.Item.Key) {
		return invalid
	}
	if !t.has(t.storing(r.Message)) {
		return storedElsewhere
	}
	r.Ref = t.ref(r.Ref) // without a place, every new subscription gets the message from the store
	if t.isOwn(r.Ref) {
		r.Ref = state.Ref{}
	}
	switch old := s.RetainedOn(e.Item.Key); {
	case old == nil:
	case same(old, &state.Retained{Message: r.Message, Ref: old.Ref}) && (old.Ref == r.Ref || t.isOwn(old.Ref)):
		return noLoss
	case t.isOwn(old.Ref):
		return inUse
	}
	c := &state.CopyRetained{Tenant: t.tenant, Retained: r}
	if !c.Fits(s) {
		return noRoom
	}
	t.change(e.Item, c)
	return noLoss
}

func (t *Target) copyGroup(s *state.State, e Entry, ownEnds state.Positions) Reason {
	theirs, old := &state.Group{}, s.Group(e.Item.Key)
	if state.Decode(e.Body, theirs) != nil || !t.validGroup(theirs, e.Item.Key) {
		return invalid
	}
	if !old.Takes(t.req.Link) {
		return inUse
	}
	g := t.group(theirs, old, ownEnds)
	c := &state.CopyGroup{Link: t.req.Link, Group: g}
	switch {
	case old != nil && old.Mirror != "" && maps.Equal(old.Positions, g.Positions) && maps.Equal(old.Pending, g.Pending):
	case !c.Fits(s):
		return noRoom
	default:
		t.change(e.Item, c)
	}
	return t.checkStart(s, e.Item.Name, g.Positions, nil)
}

func (t *Target) copySession(s *state.State, e Entry, ownEnds state.Positions) (loss Reason) {
	theirs, old := &state.Session{}, s.Session(e.Item.Key)
	switch {
	case state.Decode(e.Body, theirs) != nil, !t.validSession(theirs, e.Item.Key):
		return invalid
	case old != nil && old.Mirror != t.req.Link:
		return inUse
	case len(theirs.Subscriptions) > t.limits.Subscriptions:
		return noRoom
	case theirs.Will != nil && !t.has(t.storing(theirs.Will)):
		theirs.Will, loss = nil, storedElsewhere
	}
	x := t.session(theirs, old, ownEnds)
	if old != nil {
		x.ID = old.ID
	}
	c := &state.CopySession{Link: t.req.Link, Session: x}
	switch {
	case old != nil && same(old, x):
	case !t.admission.Admits(s, c):
		return noRoom
	default:
		t.change(e.Item, c)
	}
	for name, sub := range x.Subscriptions {
		loss = cmp.Or(loss, t.checkStart(s, name, sub.Since, x.Positions))
	}
	return loss
}

// checkStart notices a subscription or a group whose backlog begins before a base of the target, which hides it.
func (t *Target) checkStart(s *state.State, name string, since, positions state.Positions) Reason {
	if since.Named() {
		return noLoss
	}
	var read []*metadata.Topic
	for id, source := range t.table.Sources {
		if !t.has(source.Of) || !t.copied[id] || max(since[id], positions[id]) >= s.Bases[id] {
			continue
		}
		if read == nil {
			read = t.readBy(name, since)
		}
		if slices.Contains(read, source.Of) {
			return beforeBase
		}
	}
	return noLoss
}
