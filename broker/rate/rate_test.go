package rate

import (
	"encoding/json"
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"
)

// pass lets simulated time go by.
func pass(d time.Duration) { <-time.After(d) }

func TestRateFollowsTraffic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Meter
		pass(1700 * time.Millisecond) // traffic begins in the middle of a window
		for step := range 400 {
			m.Add(Published, 10)
			pass(100 * time.Millisecond)
			got, settled := m.Read().Of(Published), step >= 100
			if got.Total != int64(10*step+10) || got.PerSecond > 100.01 || settled && got.PerSecond < 99.99 {
				t.Fatalf("step %d at 100 messages a second: %+v", step, got)
			}
		}
		pass(2 * Window)
		if got := m.Read().Of(Published); got != (Reading{Total: 4000}) {
			t.Errorf("after two idle windows: %+v", got)
		}
	})
}

func TestBurstIsSpreadOverAWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Meter
		m.Add(Delivered, 1_000_000)
		pass(time.Hour) // nobody looks meanwhile
		m.Add(Delivered, 500)
		if got := m.Read().Deliveries(); got != (Reading{1_000_500, 100}) {
			t.Errorf("got %+v", got)
		}
	})
}

func TestClockThatIsSetBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Meter
		m.Add(Published, 1000)
		m.counters.Load().window.Add(100)
		if got := m.Read().Of(Published); got != (Reading{Total: 1000}) {
			t.Errorf("got %+v", got)
		}
	})
}

func TestConcurrentCountsAreKept(t *testing.T) {
	var m Meter
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for range 1000 {
				m.Add(Acknowledged, 1)
				m.Read()
			}
		})
	}
	wg.Wait()
	if got := m.Read().Of(Acknowledged).Total; got != 8000 {
		t.Errorf("counted %d of 8000", got)
	}
}

func TestCosts(t *testing.T) {
	var m Meter
	m.Add(Published, 0)
	if m.Read() != nil {
		t.Error("a meter that has counted nothing has counters")
	}
	if n := testing.AllocsPerRun(100, func() { m.Add(Published, 1) }); n != 0 {
		t.Errorf("a count allocates %v times", n)
	}
	if size := unsafe.Sizeof(counters{}); size > MeterBytes {
		t.Errorf("the counters have %d bytes, and MeterBytes is %d", size, MeterBytes)
	}
	var none *Meter
	none.Add(Published, 1)
	if none.Read() != nil {
		t.Error("a nil meter has counted")
	}
}

func TestReadingsOfOtherReleases(t *testing.T) {
	var shorter Readings
	if err := json.Unmarshal([]byte(`[{"Total":1,"PerSecond":0.5}]`), &shorter); err != nil {
		t.Fatal(err)
	}
	longer := make(Readings, kinds+3)
	longer[Published], longer[Got] = Reading{2, 1}, Reading{7, 2}
	sum := shorter.Plus(longer).Plus(nil)
	if sum.Of(Published) != (Reading{3, 1.5}) || sum.Deliveries() != (Reading{7, 2}) || shorter[0].Total != 1 {
		t.Errorf("got %v from %v", sum, shorter)
	}
}

func TestTrend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var trend Trend
		for second := range int64(30) {
			want := -20.0
			if second < 5 {
				want = 0
			}
			trend.Observe(1000 - 20*second) // a second observer changes nothing
			if got := trend.Observe(1000 - 20*second); math.Abs(got-want) > 0.001 {
				t.Fatalf("second %d: got %v, want %v", second, got, want)
			}
			pass(time.Second)
		}
	})
}

func BenchmarkAdd(b *testing.B) {
	var m Meter
	for b.Loop() {
		m.Add(Published, 1)
	}
}
