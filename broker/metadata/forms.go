package metadata

import (
	"maps"
	"reflect"

	"github.com/flotilla-log/flotilla/broker/internal/base/pmap"
)

// A State has one of two forms, and its methods work on both.
//
// The indexed form keeps topics, group settings and push owners in persistent maps, so a change costs O(log n). Its
// fields Topics, GroupSettings and PushOwners are nil. The broker uses only this form.
//
// The complete form has those fields. It is the form of JSON, of States that a program builds, and of the results of
// Node.State and Apply.

// filled records the maps that Complete made. A program may copy the State and replace them, which outdates its tables.
type filled struct {
	topics     map[string]*Topic
	groups     map[string]map[string]string
	pushOwners map[string]PushOwner
}

func (s *State) isIndexed() bool {
	return s.filled == nil && s.Topics == nil && s.GroupSettings == nil && s.PushOwners == nil
}

func (s *State) hasTables() bool {
	if f := s.filled; f != nil {
		x := storedTables(s)
		return sameMap(s.Topics, f.topics) && sameMap(s.GroupSettings, f.groups) && sameMap(s.PushOwners, f.pushOwners) &&
			len(s.Topics) == x.topics.Len() && len(s.GroupSettings) == x.groups.Len()
	}
	return s.isIndexed()
}

// sameMap compares identity, not contents.
func sameMap[V any](a, b map[string]V) bool {
	return reflect.ValueOf(a).UnsafePointer() == reflect.ValueOf(b).UnsafePointer()
}

// Indexed returns the State in the form that Node.Latest returns, which is s if it has that form. Call it once before
// many queries of a State that was built by hand or decoded. A nil State counts as empty.
func (s *State) Indexed() *State {
	if s == nil {
		return &State{}
	}
	if s.isIndexed() {
		return s
	}
	out := *s
	if s.hasTables() {
		out.dropMaps()
		return &out
	}
	out.stored = nil
	out.absorbMaps()
	out.indexTopics(&State{})
	out.indexGroups(&State{})
	return &out
}

// absorbMaps moves the exported maps of an unpublished State into its tables. It does not update the indexes.
func (s *State) absorbMaps() {
	x := ownTables(s)
	x.topics, x.groups, x.pushOwners = persistent(s.Topics), persistent(s.GroupSettings), persistent(s.PushOwners)
	s.dropMaps()
}

func (s *State) dropMaps() { s.Topics, s.GroupSettings, s.PushOwners, s.filled = nil, nil, nil, nil }

// Complete returns the State with its exported maps filled, which is s if they are. Filling them takes O(n).
func (s *State) Complete() *State {
	if !s.isIndexed() {
		return s
	}
	out, x := *s, storedTables(s)
	out.Topics = builtIn(x.topics)
	if x.groups.Len() > 0 {
		out.GroupSettings = builtIn(x.groups)
	}
	if x.pushOwners.Len() > 0 {
		out.PushOwners = builtIn(x.pushOwners)
	}
	out.filled = &filled{out.Topics, out.GroupSettings, out.PushOwners}
	return &out
}

func persistent[V any](m map[string]V) (out pmap.Map[string, V]) {
	b := new(pmap.Batch)
	for key, value := range m {
		out.Put(b, key, value)
	}
	return out
}

func builtIn[V any](m pmap.Map[string, V]) map[string]V {
	out := make(map[string]V, m.Len())
	maps.Insert(out, m.All())
	return out
}

// Topic returns a topic, or nil.
func (s *State) Topic(name string) *Topic {
	if s.isIndexed() {
		return storedTables(s).topics.At(name)
	}
	return s.Topics[name]
}

// Group returns the settings of a group, or nil.
func (s *State) Group(name string) map[string]string {
	if s.isIndexed() {
		return storedTables(s).groups.At(name)
	}
	return s.GroupSettings[name]
}

// topicTable is tablesOf(s).topics without the cost of building indexes.
func topicTable(s *State) pmap.Map[string, *Topic] {
	if s.hasTables() {
		return storedTables(s).topics
	}
	return persistent(s.Topics)
}

// Latest returns the newest State, never nil, at the cost of one atomic load. Its fields Topics, GroupSettings and
// PushOwners are nil: use its methods.
func (n *Node) Latest() *State { return n.fsm.state.Load() }

// State is Latest with all fields filled. The first call after a change takes time in proportion to the number of
// topics and groups.
func (n *Node) State() *State {
	n.completing.Lock()
	defer n.completing.Unlock()
	if s := n.Latest(); s != n.completeOf {
		n.completeOf, n.complete = s, s.Complete()
	}
	return n.complete
}

// LatestOf is Node.Latest for a Node behind an interface, or for a substitute that has only State.
func LatestOf(source interface{ State() *State }) *State {
	if n, ok := source.(interface{ Latest() *State }); ok {
		return n.Latest()
	}
	return source.State().Indexed()
}

// Apply is Next with all fields of a new State filled, which takes O(n).
func Apply(s *State, index uint64, c Command) (*State, Result, error) {
	next, res, err := Next(s, index, c)
	if next != s {
		next = next.Complete()
	}
	return next, res, err
}
