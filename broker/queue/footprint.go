package queue

import (
	"maps"
	"slices"
)

// Under a memory limit, each replica charges the estimated size of its groups to an Account. No result of a command
// depends on anything in this file.

// These are estimates of heap bytes. footprint_test.go compares them with the worst shapes.
const (
	groupCharge   = 1536 // with its desk, since any replica may come to lead
	messageCharge = 112  // an open message
	slotCharge    = 48   // the room that an open message leaves in group.open, group.due and group.keys
	spanCharge    = 64
	keyCharge     = 64
	pageCharge    = 128
	backlogCharge = 256
	idCharge      = 80
	matchCharge   = 16
)

// shrinkFrom is the capacity up to which a group keeps its empty room.
const shrinkFrom = 256

// footprint is the size of a group, which may be nil.
type footprint struct{ bytes, ids int64 }

func footprintOf(g *group) footprint {
	if g == nil {
		return footprint{}
	}
	bytes := groupCharge + len(g.due)*messageCharge + cap(g.due)*slotCharge + len(g.keys)*keyCharge +
		cap(g.pages)*pageCharge + len(g.backlogs)*backlogCharge + g.seen.peak*idCharge
	// A message in a span costs as much as any other, because it may be unpacked at any time.
	bytes += g.packed*(messageCharge+slotCharge) + cap(g.spans)*spanCharge
	return footprint{bytes: int64(bytes), ids: int64(len(g.seen.order))}
}

// shrink gives back the room of entries that are gone, which Go's maps and slices keep.
func (g *group) shrink() {
	if cap(g.due) > shrinkFrom && len(g.due) < cap(g.due)/4 {
		g.due = append(dueHeap(nil), g.due...)
		g.open = rebuilt(g.open)
		g.keys = rebuilt(g.keys)
		for k, list := range g.keys {
			g.keys[k] = slices.Clone(list)
		}
	}
	if len(g.pages) < cap(g.pages)/4 {
		g.pages = append([]page(nil), g.pages...)
	}
	if s := &g.seen; len(s.order) < s.peak*3/4 {
		*s = seenIDs{at: rebuilt(s.at), order: append([]Seen(nil), s.order...), peak: len(s.order)}
	}
}

// rebuilt returns a copy without the empty room, which maps.Clone would keep.
func rebuilt[K comparable, V any](m map[K]V) map[K]V {
	out := make(map[K]V, len(m))
	maps.Copy(out, m)
	return out
}

// stepAndCharge applies an event, which changes the size of no group but its own. The caller holds m.mu.
func (m *Machine) stepAndCharge(ev Event, at place) Result {
	if m.account == nil {
		return m.step(ev, at)
	}
	g := m.groups[ev.group()]
	if g != nil {
		g.baseline = g.baselineAt(m.account.Pressure())
	}
	before := footprintOf(g)
	res := m.step(ev, at)
	g = m.groups[ev.group()]
	if g != nil {
		g.shrink()
		g.exemption = g.exempt(g.held > heldCounted && m.account.mayLend())
	}
	m.chargeChange(before, g)
	return res
}

// chargeChange charges the difference between a group's size and its earlier one. The caller holds m.mu for writing.
func (m *Machine) chargeChange(before footprint, g *group) {
	if m.account != nil {
		after := footprintOf(g)
		m.charge(after.bytes-before.bytes, after.ids-before.ids)
	}
}

func (m *Machine) charge(bytes, ids int64) {
	m.charged += bytes
	m.ids.Add(ids)
	m.account.Add(bytes)
}

// recharge measures all groups. The caller holds m.mu, or is the only one that has the machine.
func (m *Machine) recharge() {
	if m.account == nil {
		return
	}
	var bytes, ids int64
	for _, g := range m.groups {
		f := footprintOf(g)
		bytes += f.bytes
		ids += f.ids
	}
	m.charge(bytes-m.charged, ids-m.ids.Load())
}
