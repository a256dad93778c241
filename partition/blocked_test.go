package partition

import (
	"fmt"
	"testing"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// backlogMachine is a Keeper that needs so many records, from one offset on.
type backlogMachine struct {
	wordMachine
	backlog int64
}

func (m *backlogMachine) TotalBacklog(record.Offset, bool) int64 { return m.backlog }

func TestRetentionBlocked(t *testing.T) {
	for name, tc := range map[string]struct {
		oldest, backlog, retention int64
		blocked                    bool
	}{
		"one old message":    {3, 1, 8 << 10, true},
		"a backlog":          {3, 97, 8 << 10, false},
		"within retention":   {3, 1, 1 << 20, false},
		"one recent message": {90, 1, 8 << 10, false},
	} {
		t.Run(name, func(t *testing.T) {
			m := &backlogMachine{backlog: tc.backlog}
			m.unsettled.Store(tc.oldest)
			c := newCluster(t, 1, func(cfg *Config) {
				cfg.Machine, cfg.Settings.KeepUnsettled = m, true
				cfg.Settings.SegmentBytes, cfg.Settings.RetentionBytes = 4<<10, tc.retention
			})
			c.fill(100, 300)
			oldest, bytes := c.leader().rep.RetentionBlocked()
			if (bytes > 0) != tc.blocked || tc.blocked && (oldest != 3 || bytes < 20<<10) {
				t.Errorf("%d bytes stay behind offset %d", bytes, oldest)
			}
		})
	}
}

// countedPins is a pinMachine that counts its pins.
type countedPins struct{ *pinMachine }

func (m countedPins) TotalBacklog(record.Offset, bool) int64 { return int64(len(m.pinned())) }

// Each batch has a key of its own, so expiry leaves a quarter of the records behind the old one.
func TestRetentionBlockedByTheLatestOfEachKey(t *testing.T) {
	c := newCluster(t, 1, withPins, func(cfg *Config) { cfg.Machine = countedPins{cfg.Machine.(*pinMachine)} })
	c.command(pinCommand, 0)
	for i := range 300 {
		c.mustAppend(recordtest.Batch(4, 250, recordtest.Keys(func(int) []byte { return fmt.Append(nil, i) })))
	}
	n := c.leader()
	n.mustExpire()
	if oldest, bytes := n.rep.RetentionBlocked(); oldest != 0 || bytes < 250*250 {
		t.Errorf("%d bytes stay behind offset %d", bytes, oldest)
	}
}
