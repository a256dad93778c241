package groups

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A leader reads its log to tell the age of a record, so a sample asks about few of a partition's offsets. Records are
// appended in order, so the age of one lies between those of its neighbours. A sample asks about the first and the last
// offset, and then halves each range whose ends differ by more than the tolerance. One that runs out of time leaves
// its measurements to the next.

const (
	// An age may be too low by ageToleranceMin, or by one part in ageToleranceParts if that is more.
	ageToleranceMin, ageToleranceParts = time.Second, 20
	// agesKeptFor bounds how long a measurement by a wrong clock is used.
	agesKeptFor = time.Hour
	// agesPerCall bounds the answers that are lost when time runs out.
	agesPerCall = 128
)

// offsetAges are the ages of one partition's records. Both lists are sorted, and each measured offset is wanted.
type offsetAges struct {
	wanted   []record.Offset
	measured []measuredAge
}

// measuredAge is a leader's answer. The age is negative if it is unknown, and 0 if only transaction markers follow.
type measuredAge struct {
	offset record.Offset
	age    time.Duration
	when   time.Time
}

func (m measuredAge) at(now time.Time) time.Duration {
	if m.age <= 0 {
		return 0
	}
	return m.age + now.Sub(m.when)
}

// near reports whether the age of a later record can stand for all records since an earlier one.
func near(earlier, later measuredAge, now time.Time) bool {
	tolerance := max(ageToleranceMin, later.at(now)/ageToleranceParts)
	return min(earlier.age, later.age) > 0 && (earlier.at(now)-later.at(now)).Abs() <= tolerance
}

func (a *offsetAges) want(offset record.Offset) {
	if i, found := slices.BinarySearch(a.wanted, offset); !found {
		a.wanted = slices.Insert(a.wanted, i, offset)
	}
}

// reuse takes the ages that are still wanted. It comes after want, and before add.
func (a *offsetAges) reuse(previous *offsetAges, now time.Time) {
	for _, m := range previous.measured {
		_, wanted := slices.BinarySearch(a.wanted, m.offset)
		if wanted && m.age > 0 && now.Sub(m.when) < agesKeptFor {
			a.measured = append(a.measured, m)
		}
	}
}

func (a *offsetAges) find(offset record.Offset) (i int, found bool) {
	return slices.BinarySearchFunc(a.measured, offset,
		func(m measuredAge, o record.Offset) int { return cmp.Compare(m.offset, o) })
}

func (a *offsetAges) add(m measuredAge) {
	i, _ := a.find(m.offset)
	a.measured = slices.Insert(a.measured, i, m)
}

// of returns a lower bound of a record's age, and whether that is within the tolerance.
func (a *offsetAges) of(offset record.Offset, now time.Time) (age time.Duration, known bool) {
	i, found := a.find(offset)
	if i == len(a.measured) {
		return 0, false
	}
	next := a.measured[i]
	if found {
		return next.at(now), next.age >= 0
	}
	return next.at(now), i > 0 && near(a.measured[i-1], next, now)
}

// next returns the offsets to ask about in the next round. At least one offset must be wanted.
func (a *offsetAges) next(now time.Time) (ask []record.Offset) {
	for _, end := range slices.Compact([]record.Offset{a.wanted[0], a.wanted[len(a.wanted)-1]}) {
		if _, found := a.find(end); !found {
			ask = append(ask, end)
		}
	}
	for i := 1; i < len(a.measured); i++ {
		earlier, later := a.measured[i-1], a.measured[i]
		from, _ := slices.BinarySearch(a.wanted, earlier.offset)
		to, _ := slices.BinarySearch(a.wanted, later.offset)
		if to-from > 1 && !near(earlier, later, now) {
			ask = append(ask, a.wanted[(from+to)/2])
		}
	}
	return ask
}

// measureAges asks all leaders at once, for as long as one call may take.
func (g *Groups) measureAges(ctx context.Context, partitions map[api.TopicPartition]*partitionSample) {
	byLeader := map[api.BrokerID][]*partitionSample{}
	for _, p := range partitions {
		leader := g.route.Leader(p.partition)
		byLeader[leader] = append(byLeader[leader], p)
	}
	delete(byLeader, api.NoBroker)
	ctx, cancel := context.WithTimeout(ctx, g.route.CallTimeout)
	defer cancel()
	var all panics.Group
	for leader, led := range byLeader {
		all.Go(func() error {
			return bisectAges(led, func(ask []replicas.AgeAsked) ([]time.Duration, error) {
				return replicas.AgesMethod.Call(ctx, g.route.Peers, metadata.ServerAddress(leader), ask)
			})
		})
	}
	if err := all.Wait(); err != nil {
		g.log.Debug("asking leaders for the age of records", "error", err)
	}
}

// bisectAges asks in rounds until all ages are within the tolerance, or call fails.
func bisectAges(partitions []*partitionSample, call func([]replicas.AgeAsked) ([]time.Duration, error)) error {
	for {
		var ask []replicas.AgeAsked
		var of []*offsetAges
		for _, p := range partitions {
			for _, offset := range p.ages.next(time.Now()) {
				ask = append(ask, replicas.AgeAsked{Group: p.partition.Group, Offset: offset})
				of = append(of, &p.ages)
			}
		}
		if len(ask) == 0 {
			return nil
		}
		for chunk := range slices.Chunk(ask, agesPerCall) {
			ages, err := call(chunk)
			if err != nil || len(ages) != len(chunk) {
				return err
			}
			for i, age := range ages {
				of[i].add(measuredAge{chunk[i].Offset, age, time.Now()})
			}
			of = of[len(chunk):]
		}
	}
}
