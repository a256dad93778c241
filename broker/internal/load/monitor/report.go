package monitor

import (
	"time"

	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/load"
)

// report is one sample of a broker.
type report struct {
	free     int64 // -1 if unknown
	measured time.Duration
	rows     []row
}

type row struct {
	group uint64
	load.Partition
}

// methodReport asks for the replicas of a topic, or for all if the name is empty.
var methodReport = calls.Method[string, report]{Number: peercall.LoadReport, Request: calls.String[string],
	Response: reportFields}

func reportFields(f *calls.Fields, r *report) {
	calls.Int(f, &r.free)
	calls.Int(f, &r.measured)
	calls.List(f, &r.rows, rowFields)
}

func rowFields(f *calls.Fields, r *row) {
	calls.Uint(f, &r.group)
	calls.Int(f, &r.BytesIn)
	calls.Int(f, &r.BytesOut)
	calls.Int(f, &r.RecentIn)
	calls.Int(f, &r.Stored)
	calls.Bool(f, &r.Leads)
}

func (r *report) broker(at time.Time) *load.Broker {
	b := &load.Broker{Partitions: make(map[uint64]load.Partition, len(r.rows)), Measured: r.measured, At: at}
	for _, p := range r.rows {
		b.Partitions[p.group] = p.Partition
		b.BytesIn += p.BytesIn
		b.BytesOut += p.BytesOut
		b.DiskUsed += p.Stored
	}
	if r.free >= 0 {
		b.DiskCapacity = b.DiskUsed + r.free
	}
	return b
}
