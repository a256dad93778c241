package brokercmd

import (
	"testing"
)

func TestBusyPercent(t *testing.T) {
	busyPercent := func(allocated, live uint64) int {
		tuned := tuner{last: heapState{live: live}}
		tuned.tick(heapState{allocated: allocated, live: live})
		return tuned.percent
	}
	for live, want := range map[uint64]int{0: collectMost, 10 << 20: collectMost, collectSpare / 4: 400,
		collectSpare / 2: 200, collectSpare: collectBusy, 10 << 30: collectBusy} {
		if got := busyPercent(10<<30, live); got != want {
			t.Errorf("with %d bytes alive: %d percent, want %d", live, got, want)
		}
		if got := busyPercent(min(live, 100<<20), live); got != collectBusy {
			t.Errorf("with %d bytes alive, and little allocated: %d percent, want %d", live, got, collectBusy)
		}
	}
}

func TestUnderLoad(t *testing.T) {
	if !underLoad(100<<20, 40<<20, 45<<20) {
		t.Error("a trickle over many partitions is no load")
	}
	if underLoad(100<<20, 5<<20, 45<<20) {
		t.Error("the creation of partitions is a load")
	}
}

func TestIdleFor(t *testing.T) {
	const live = 40 << 20
	const little, much = 10 << 20, 11 << 20 // bytes in a tick
	ticks := 0
	for i, c := range []struct {
		allocated uint64
		want      int
	}{{little, 1}, {much, 0}, {little, 1}, {little, 2}, {little, 3}, {little, 3}, {much, 0}} {
		if ticks = idleFor(ticks, c.allocated, live); ticks != c.want {
			t.Errorf("tick %d: %d, not %d", i, ticks, c.want)
		}
	}
	if idleFor(0, 4<<20, 1<<20) != 1 {
		t.Error("a broker with a small heap is not idle")
	}
}

// TestTunerWhileReplicasOpen: only a broker with many replicas lets more garbage gather, and only while they open.
func TestTunerWhileReplicasOpen(t *testing.T) {
	tuned := tuner{percent: collectIdle, idle: idleTicks}
	few, many := heapState{50 << 20, 20 << 20, 6000}, heapState{150 << 20, 64 << 20, 18_000}
	for i, step := range []struct {
		do   func(heapState)
		now  heapState
		want int
	}{
		{tuned.tick, few, collectBusy}, {tuned.collected, many, 400}, {tuned.tick, many, 400},
		{tuned.tick, many, collectBusy}, {tuned.collected, many, collectBusy}, {tuned.tick, many, collectBusy},
		{tuned.tick, many, collectIdle},
	} {
		if step.do(step.now); tuned.percent != step.want {
			t.Errorf("step %d: %d percent, want %d", i, tuned.percent, step.want)
		}
	}
}

// TestTunerWhenALoadBegins: a broker that was idle collects later at once, and not only from the next tick on.
func TestTunerWhenALoadBegins(t *testing.T) {
	tuned := tuner{percent: collectIdle, idle: idleTicks, last: heapState{live: 2 << 20}}
	if tuned.collected(heapState{allocated: 3 << 20, live: 2 << 20}); tuned.percent != collectIdle {
		t.Errorf("idle: %d percent", tuned.percent)
	}
	if tuned.collected(heapState{allocated: 6 << 20, live: 3 << 20}); tuned.percent != collectMost {
		t.Errorf("under load: %d percent", tuned.percent)
	}
}

// TestTunerWhenTheHeapGrows: the percentage for a small heap does not hold for a large one until the next tick.
func TestTunerWhenTheHeapGrows(t *testing.T) {
	tuned := tuner{percent: collectMost, last: heapState{live: 12 << 20}}
	if tuned.collected(heapState{allocated: 120 << 20, live: collectSpare}); tuned.percent != collectBusy {
		t.Errorf("%d percent of %d bytes may be garbage", tuned.percent, collectSpare)
	}
}

// TestTunerWhenALoadGoesOn: caches that fill do not end a load, nor does a lighter one. Idleness does.
func TestTunerWhenALoadGoesOn(t *testing.T) {
	tuned := tuner{last: heapState{live: 32 << 20}}
	for i, step := range []struct {
		allocated, live uint64 // MiB
		want            int
	}{
		{100, 32, 400}, {100, 64, 200}, {60, 64, 200}, {1, 64, 200}, {1, 64, 200}, {1, 64, collectIdle},
		{60, 64, collectBusy},
	} {
		tuned.tick(heapState{allocated: tuned.last.allocated + step.allocated<<20, live: step.live << 20})
		if tuned.percent != step.want {
			t.Errorf("tick %d: %d percent, want %d", i, tuned.percent, step.want)
		}
	}
}
