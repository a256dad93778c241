package queue

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// While a tenant is beyond its share of the MemoryPool, its leaders stop the growth of its large groups.
//
//  1. A group that has its allowance of open messages opens another only when one has been settled or paged out.
//  2. A group remembers a deduplication ID when it opens the message, which may be long after the send. Refusing sends
//     slows a queue whose consumers keep up, until its IDs expire (expireids.go). A backlog needs no sends, so from
//     BeyondCeiling on a group with its allowance of IDs also opens no more messages. No ID is forgotten early.
//  3. Settling, redelivering, purging and deleting are never refused.
//  4. From BeyondDouble on, no group begins in a partition that has its allowance of them. This is the last resort
//     before the broker runs out of memory, because it also stops a subscription that has begun in other partitions.

// allowance is what a group may grow to at one level of Pressure. docs/internals/memory.md has the main values.
type allowance struct {
	open, pages int
	ids         int
	sendIDs     int64 // of all groups of a partition; with more, appends are refused
	cached      int   // entries in each cache of the group's desk: see caches.go
	groups      int   // with a name, in a partition
}

const unlimited = math.MaxInt32

var allowances = [...]allowance{
	WithinShare: {open: unlimited, pages: pagesMax, ids: unlimited, sendIDs: math.MaxInt64, cached: unlimited,
		groups: unlimited},
	BeyondShare:   {open: 1000, pages: pagesMax, ids: unlimited, sendIDs: 5000, cached: 1000, groups: unlimited},
	BeyondCeiling: {open: 1000, pages: 1000, ids: 10_000, sendIDs: 5000, cached: 1000, groups: unlimited},
	BeyondDouble:  {open: 100, pages: 100, ids: 100, sendIDs: 50, groups: 16},
	Exhausted:     {open: 4, pages: 2, ids: 4, sendIDs: 2, groups: 16},
}

// pressurePoll is how often waiting receivers look whether the pressure has ended, since no command tells them.
const pressurePoll = time.Second

func (s *Settings) allowance() allowance { return allowances[s.pressure] }

// configuredOpenMax is how many messages may be open without pressure.
func (s *Settings) configuredOpenMax() int {
	if s.Order || s.Fair { // SQS's queues are one or the other, and SQS allows 120,000 messages in flight
		return cmp.Or(s.OpenMax, orderedMax)
	}
	return cmp.Or(s.OpenMax, openMax)
}

// openMax is how many messages a group may have open that has so many now. Pressure does not lower it below that
// number, because it also sizes pages: a large group would else be written out in very many small ones.
func (s *Settings) openMax(open int) int {
	return min(s.configuredOpenMax(), max(s.allowance().open, open))
}

// room is how many more messages a group may open. It may be negative.
func (g *group) room(settings *Settings) int {
	room := settings.openMax(g.openCount()) - g.counted(settings)
	if settings.Dedup > 0 {
		return min(room, settings.allowance().ids-len(g.seen.order))
	}
	return room
}

// baseline is the fewest open messages that a group has had since the pressure last rose. Skipped messages that return
// from pages may exceed it by a quarter. If they were measured against the current number, each return would raise
// their limit. It is not a part of the state.
type baseline struct {
	pressure Pressure
	open     int
}

// baselineAt returns the group's baseline, brought up to date.
func (g *group) baselineAt(pressure Pressure) baseline {
	if pressure == WithinShare || pressure > g.baseline.pressure {
		return baseline{pressure, g.openCount()}
	}
	return baseline{pressure, min(g.baseline.open, g.openCount())}
}

// AdmitSubscription returns CodePolicyViolation if a group does not exist in the partition, and there is no memory for
// another. It is not for a subscription that exists elsewhere and only begins in an added partition.
func (s *Service) AdmitSubscription(name string) error {
	pressure := s.cfg.Account.Pressure()
	if allowances[pressure].groups == unlimited || name == "" || s.Begun(name) {
		return nil
	}
	if s.SubscriberCount() < allowances[pressure].groups || slices.Contains(s.cfg.Settings("").Only, name) {
		return nil
	}
	return api.Errorf(api.CodePolicyViolation,
		"%s: the tenant has used up its share of the broker's memory for subscriptions: acknowledge messages or delete "+
			"subscriptions before creating another", s.cfg.Partition.Name())
}

// AdmitSend returns CodeStorageFull if the partition should take no more messages until deduplication IDs have expired.
func (s *Service) AdmitSend() error {
	ids := s.cfg.Machine.ids.Load()
	if ids == 0 || ids <= allowances[s.cfg.Account.Pressure()].sendIDs {
		return nil
	}
	return s.shareUsed("deduplication IDs have expired")
}

// admitCopy refuses a Copy that adds more than a group may grow to.
func (s *Service) admitCopy(ev *Copy) error {
	pressure := s.cfg.Account.Pressure()
	if pressure == WithinShare {
		return nil
	}
	m := s.cfg.Machine
	m.mu.RLock()
	defer m.mu.RUnlock()
	allowed := groupCharge + int64(allowances[pressure].open)*(messageCharge+slotCharge)
	if footprintOf(m.groups[ev.From]).bytes <= max(allowed, footprintOf(m.groups[ev.Group]).bytes) {
		return nil
	}
	return s.shareUsed("messages have been acknowledged")
}

func (s *Service) shareUsed(until string) error {
	return api.Errorf(api.CodeStorageFull,
		"%s: the tenant has used up its share of the broker's memory for subscriptions: try again when %s",
		s.cfg.Partition.Name(), until)
}
