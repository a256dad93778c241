package queue

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

// This file tells the partition which single records the groups need, so that the others can go behind an old message.
// partition/expire.go has the design.

var _ partition.SparseKeeper = (*joined)(nil)

// needList is what the machine uses of partition.Needs.
type needList interface {
	Keep(from, to record.Offset)
	KeepFrom(record.Offset)
	Tail() record.Offset
}

// ListUnsettled implements partition.SparseKeeper. It covers the same groups as Unsettled. The batch of a Pulsar
// producer stays whole, because its first record has the schema and the producer of all.
func (m *Machine) ListUnsettled(r *partition.Replica, needs *partition.Needs) error {
	needs.KeepGroupsWhole(properties.PulsarBatch)
	return m.listUnsettled(r, needs)
}

func (m *Machine) listUnsettled(log Records, needs needList) error {
	for _, p := range m.listOpen(needs) { // a page never changes in the log, so it can be read without the lock
		if p.oldest >= needs.Tail() {
			continue
		}
		offsets, err := offsetsOn(log, p)
		if err != nil {
			return err
		}
		if len(offsets) != p.left {
			needs.KeepFrom(p.oldest)
		}
		for _, offset := range offsets {
			needs.Keep(offset, offset+1)
		}
	}
	return nil
}

// listOpen adds all unsettled messages but those on pages, and returns the pages of the same state. A lane does not
// list its messages, so everything stays from its start on.
func (m *Machine) listOpen(needs needList) (pages []page) {
	only := m.only()
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.failed != nil || m.awaitsGroup(only) {
		needs.KeepFrom(0)
		return nil
	}
	var groups []*group
	for name, g := range m.groups {
		if name == "" && len(only) > 0 {
			continue
		}
		groups = append(groups, g)
		needs.KeepFrom(m.floor.next(g))
		for _, l := range g.lanes {
			needs.KeepFrom(l.from)
		}
	}
	for _, g := range groups {
		for open := range g.messages {
			needs.Keep(open.offset, open.offset+1)
		}
		pages = append(pages, g.pages...)
	}
	return pages
}

// Rereads implements partition.SparseKeeper. Pages stay even if no group has them any more, because a replica that
// begins with an older checkpoint has them.
func (m *Machine) Rereads(command []byte) bool {
	events, err := decodeCommand(command)
	return err != nil || slices.ContainsFunc(events, func(ev Event) bool { return len(listOf(ev)) > 0 })
}

// Rereads implements partition.SparseKeeper. A companion has all its state in its checkpoint.
func (j *joined) Rereads(command []byte) bool {
	return command[0]&0xF0 != CompanionCommands && j.Machine.Rereads(command)
}
