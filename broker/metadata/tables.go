package metadata

import "github.com/flotilla-log/flotilla/broker/internal/base/pmap"

// tables is the storage of the indexed form. Commands change the three maps, and the indexes follow from those.
//
// Go compiles the methods of a generic type again in every package that can reach the type, even through an unexported
// field or method, and most packages of the broker can reach State. So State holds its tables as an interface value,
// and no method of State has these types in its signature. The test in scripts/layering/generics_test.go checks that.
type tables struct {
	topics     pmap.Map[string, *Topic]
	groups     pmap.Map[string, map[string]string]
	pushOwners pmap.Map[string, PushOwner]
	topicIndex
	groupIndex
}

// noTables stands for the tables of a State that has none yet. It is never written.
var noTables tables

// storedTables returns the tables that s holds, for reading. Copies of s share them.
func storedTables(s *State) *tables {
	if x, ok := s.stored.(*tables); ok {
		return x
	}
	return &noTables
}

// ownTables gives an unpublished State a copy of its tables, and returns the copy for writing. The caller must finish
// its writes before s is copied or passed to ownTables again.
func ownTables(s *State) *tables {
	x := new(*storedTables(s))
	s.stored = x
	return x
}

// tablesOf returns the tables of any State, for reading. It builds them anew for each call on a State that was built by
// hand or decoded.
func tablesOf(s *State) *tables {
	if s == nil || !s.hasTables() {
		s = s.Indexed()
	}
	return storedTables(s)
}
