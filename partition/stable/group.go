package stable

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/partition/transport"
)

// errNotFound has the text that raft compares with.
var errNotFound = errors.New("not found")

// termKey is the key under which raft stores its term, without which it cannot go on.
const termKey = "CurrentTerm"

// voteTermKey and voteKey are those of a vote: the term first, and then the candidate.
const (
	voteTermKey = "LastVoteTerm"
	voteKey     = "LastVoteCand"
)

// Group is the raft.StableStore of one Raft group.
type Group struct {
	s      *Store
	id     transport.GroupID
	vote   *write // the term of a vote whose candidate is about to come; only raft's main goroutine votes
	once   sync.Once
	closed chan struct{}
}

var _ raft.StableStore = (*Group)(nil)

// Group returns the raft.StableStore of one group. Different groups may be used concurrently, and one group by raft's
// main goroutine and its heartbeat handler.
func (s *Store) Group(id transport.GroupID) *Group {
	return &Group{s: s, id: id, closed: make(chan struct{})}
}

// Close ends a term write of this group that waits for space, with ErrClosed. For closing one replica while the disk is
// full. The group's stored values stay.
func (g *Group) Close() error {
	g.once.Do(func() { close(g.closed) })
	return nil
}

// Set implements raft.StableStore. The value is durable when Set returns nil, but for the term of a vote, which is
// stored together with the candidate: raft votes when it has stored both, and a term with the candidate of an earlier
// vote would be a vote that nobody gave. For the current term see the package comment.
func (g *Group) Set(key, val []byte) error {
	w := set(g.id, string(key), val)
	w.patient = w.key == termKey
	writes := []*write{w}
	switch w.key {
	case voteTermKey:
		g.vote = w
		return nil
	case termKey:
		// Raft that starts for the first time stores term 0, which is what it takes the lack of one for. Hundreds of
		// groups may be new at once.
		if _, err := g.Get(key); errors.Is(err, errNotFound) && bytes.Count(val, []byte{0}) == len(val) {
			return nil
		}
	case voteKey:
		if g.vote != nil {
			writes = []*write{g.vote, w}
			g.vote = nil
		}
	}
	err := g.s.write(g.closed, writes...)
	if err == nil {
		return nil
	}
	if w.patient && !errors.Is(err, ErrClosed) { // else that is how a group which is closed ends
		g.s.log.Error("cannot store the term; the raft group is stalled", "group", g.id, "error", err)
	}
	return fmt.Errorf("raft group %d: %s: %w", g.id, key, err)
}

// Get implements raft.StableStore. The error of a missing key is raft's "not found".
func (g *Group) Get(key []byte) ([]byte, error) {
	v := g.s.value(g.id, string(key))
	if v == nil {
		return nil, errNotFound
	}
	return v, nil
}

// SetUint64 implements raft.StableStore.
func (g *Group) SetUint64(key []byte, val uint64) error {
	return g.Set(key, binary.BigEndian.AppendUint64(nil, val))
}

// GetUint64 implements raft.StableStore.
func (g *Group) GetUint64(key []byte) (uint64, error) {
	v, err := g.Get(key)
	if err != nil {
		return 0, err
	}
	if len(v) != 8 {
		return 0, fmt.Errorf("raft group %d: %s: %w: %d bytes", g.id, key, ErrDamaged, len(v))
	}
	return binary.BigEndian.Uint64(v), nil
}
