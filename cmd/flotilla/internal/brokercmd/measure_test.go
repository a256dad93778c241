package brokercmd

import (
	"runtime"
	"testing"
)

func TestTheMeterSeesWhatNoPoolCounts(t *testing.T) {
	meter := &memoryMeter{limit: 8 << 30, brokers: 2, readSockets: func() int64 { return 1<<30 + 600 }}
	before := meter.measure()
	held := make([]byte, 128<<20)
	runtime.GC()
	got := meter.measure()
	if got.LiveBytes < 64<<20 || got.ExcessBytes != 300 || got.Collections <= before.Collections {
		t.Errorf("%+v before, and %+v with 128 MiB for two brokers", before, got)
	}
	runtime.KeepAlive(held)
}
