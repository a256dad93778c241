package queue

import "github.com/flotilla-log/flotilla/broker/internal/base/buggify"

// A desk keeps the batches of its last read for the next receive. Hundreds of subscriptions would keep hundreds of
// batches, so under a memory limit all desks of a broker share one allowance. A desk beyond it reads its batch again.

const (
	// keptShare is the allowance, as a divisor of the MemoryPool's limit. It does not add to any tenant's Pressure.
	keptShare = 4
	// keptFree is what a desk may keep even beyond the allowance.
	keptFree = 32 << 10
	// keptRecordCharge is for a decoded record without its data.
	keptRecordCharge = 96
)

var forgetRecords = buggify.New("queue-batches", 4)

func (s *shelf) memory() int {
	if s.bytes == 0 {
		for i := range s.records {
			s.bytes += keptRecordCharge + sizeOf(&s.records[i])
		}
	}
	return s.bytes
}

// limitRecords drops the desk's records if they do not fit. A desk that is alone may keep a batch of any size. Only the
// desk's goroutine calls it.
func (d *desk) limitRecords() {
	if forgetRecords.Fires() {
		d.dropRecords()
	}
	if d.t.account == nil {
		return
	}
	bytes := int64(d.shelf.memory() + d.old.bytes)
	for _, lane := range d.lanes {
		bytes += int64(lane.memory())
	}
	p := d.t.account.pool
	all := p.kept.Add(bytes - d.keptBytes)
	d.keptBytes = bytes
	if bytes > keptFree && all > max(p.limit/keptShare, bytes) {
		d.dropRecords()
	}
}

func (d *desk) dropRecords() {
	d.shelf, d.old, d.lanes = shelf{}, finder{}, nil
	if d.keptBytes > 0 {
		d.t.account.pool.kept.Add(-d.keptBytes)
		d.keptBytes = 0
	}
}
