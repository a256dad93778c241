package readers

import (
	"testing"
	"time"
)

// The usual patterns are in the table of package overview.
func TestProgressWithoutAcknowledgements(t *testing.T) {
	for name, c := range map[string]struct {
		at      func(second int64) Observation
		stalled bool
	}{
		"a queue in which messages wait until they expire": {func(s int64) Observation {
			return Observation{Backlog: s, Ready: s, AgeMs: 1000 * s}
		}, false},
		"a worker hangs while the other messages expire": {func(s int64) Observation {
			ready := 30 + s%10
			return Observation{Backlog: 4 + ready, Ready: ready, InFlight: 4, AgeMs: 1000 * s, Delivered: 4}
		}, true},
		"a worker rejects one message after the other": {func(s int64) Observation {
			return Observation{Backlog: 1000 - s, Ready: 999 - s, InFlight: 1, AgeMs: 1000 * s, Delivered: 1 + s}
		}, false},
		"the first worker comes late, and hangs after one message": {func(s int64) Observation {
			if s < 200 {
				return Observation{Backlog: 9, Ready: 9, AgeMs: 1000 * s}
			}
			return Observation{Backlog: 8, Ready: 7, InFlight: 1, AgeMs: 1000 * s, Delivered: 2, Finished: 1}
		}, true},
		"a Pulsar subscription that is too slow": {func(s int64) Observation {
			return Observation{Backlog: s, Ready: s, AgeMs: 900 * s, Delivered: Unknown, Finished: Unknown}
		}, false},
		"a Pulsar subscription whose consumer hangs after a minute": {func(s int64) Observation {
			waited := max(s-60, 0)
			return Observation{Backlog: 1 + waited, Ready: 1 + waited, AgeMs: 1000 * waited, Delivered: Unknown,
				Finished: Unknown}
		}, true},
	} {
		var p Tracker
		for second := int64(0); second < 300; second += 5 {
			o := c.at(second)
			o.At = time.Unix(second, 0)
			p.Observe(o)
		}
		if stall, stalled := p.Stall(); stalled != c.stalled {
			t.Errorf("%s: stalled: %t, %+v", name, stalled, stall)
		}
	}
}

// At each minute, the survey sees a task that has just arrived and is not yet delivered.
func TestHeldTasksAreNoGrowingBacklog(t *testing.T) {
	var p Tracker
	for second := int64(5); second < 3600; second += 5 {
		o := Observation{At: time.Unix(second, 0), Backlog: second, InFlight: second, AgeMs: 1000 * second}
		if second%60 == 0 {
			o.InFlight, o.Ready = second-1, 1
		}
		o.Delivered = o.InFlight
		p.Observe(o)
		if stall, stalled := p.Stall(); stalled != (second >= 80) || stall.Urgent {
			t.Fatalf("after %d s: stalled: %t, %+v", second, stalled, stall)
		}
	}
}

// One message arrives each second, and nothing is acknowledged. The minutes are those in which the stall is urgent.
func TestWorkersThatHoldMessagesAtTimes(t *testing.T) {
	one := func(is bool) int64 {
		if is {
			return 1
		}
		return 0
	}
	for name, c := range map[string]struct {
		at          func(second int64) (inFlight, delivered int64)
		from, until int64
	}{
		"a worker keeps crashing":       {func(s int64) (int64, int64) { return one(s%26 < 23), 1 + s/26 }, 6, 30},
		"a worker returns each message": {func(s int64) (int64, int64) { return one(s%15 == 0), 1 + s }, 6, 30},
		"a hung worker is stopped":      {func(s int64) (int64, int64) { return one(s < 600), 1 }, 6, 11},
		"a worker gives up early":       {func(s int64) (int64, int64) { return one(s < 240), 1 }, 0, -1},
		"a tool looks every minute":     {func(s int64) (int64, int64) { return 0, 1 + s/60 }, 0, -1},
	} {
		var p Tracker
		for second := int64(5); second <= 1800; second += 5 {
			o := Observation{At: time.Unix(second, 0), Backlog: 9 + second, AgeMs: 1000 * second}
			o.InFlight, o.Delivered = c.at(second)
			o.Ready = o.Backlog - o.InFlight
			p.Observe(o)
			stall, _ := p.Stall()
			minute := second / 60
			want := c.from <= minute && minute <= c.until
			if second%60 == 0 && (stall.Urgent != want || want && stall.InFlight != 1) {
				t.Errorf("%s: after %d minutes: %+v", name, minute, stall)
			}
		}
	}
}

// A worker hangs at a queue that is at its length limit, and drops a message for each one that arrives.
func TestHungWorkerOfAFullQueue(t *testing.T) {
	const lastArrival = 600
	var p Tracker
	for second := int64(5); second <= 1200; second += 5 {
		p.Observe(Observation{At: time.Unix(second, 0), Backlog: 21, Ready: 20, InFlight: 1, AgeMs: 1000 * second,
			Delivered: 1, Arrived: 21 + min(second, lastArrival)})
		stall, stalled := p.Stall()
		if stalled != (second >= 80) || stall.Urgent != (second >= 305 && second < lastArrival+180) {
			t.Fatalf("after %d s: stalled: %t, %+v", second, stalled, stall)
		}
	}
}
