package batching

import (
	"runtime"
	"testing"
	"time"
)

func TestLoad(t *testing.T) {
	before := cpuSample{at: time.Now(), own: 10, busy: 100, all: 200}
	second := before.at.Add(time.Second)
	for name, c := range map[string]struct {
		after cpuSample
		want  float64
	}{
		"others fill the machine":      {cpuSample{second, 10.5, 108, 208}, 1},
		"the process fills GOMAXPROCS": {cpuSample{second, 12, 102, 208}, 1},
		"half":                         {cpuSample{second, 10.5, 104, 208}, 0.5},
		"the last sample is old":       {cpuSample{second.Add(time.Minute), 130, 580, 680}, 0},
		"no counters":                  {cpuSample{at: second}, 0},
	} {
		if got := c.after.loadSince(before, 2); got != c.want {
			t.Errorf("%s: the load is %v, want %v", name, got, c.want)
		}
	}
}

func TestSaturatedContainerHasFullLoad(t *testing.T) {
	for _, limit := range []float64{0.5, 1} {
		c, now := CPU{limit: func() float64 { return limit }}, time.Now()
		c.add(cpuSample{now, 10, 100, 200})
		c.add(cpuSample{now.Add(time.Second), 10 + limit, 100 + limit, 216})
		if c.load != 1 || c.Processors() != limit {
			t.Errorf("with a limit of %v: the load is %v of %v CPUs", limit, c.load, c.Processors())
		}
	}
}

func TestReadCPU(t *testing.T) {
	if _, err := readCPU(t.TempDir()); err == nil {
		t.Error("an empty directory has counters")
	}
	if s, err := readCPU("/proc"); runtime.GOOS == "linux" && (err != nil || s.busy <= 0 || s.all < s.busy) {
		t.Errorf("sample %+v, error %v", s, err)
	}
}
