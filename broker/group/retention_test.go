package group

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/calloption"
	"github.com/flotilla-log/flotilla/proto/feature"
)

func TestRetentionOfACommit(t *testing.T) {
	const day, dayMs = 24 * time.Hour, 24 * 3600 * 1000
	for _, level := range []feature.Level{feature.OffsetRetention - 1, feature.OffsetRetention} {
		synctest.Test(t, func(t *testing.T) {
			l := newFakeLog(t, 2, Settings{})
			defer l.stop()
			for _, b := range l.brokers {
				b.cfg.Level = func() feature.Level { return level }
			}
			b := l.start(0)
			retentions := map[string]int64{"absent": -1, "short": dayMs, "long": 10 * dayMs, "endless": math.MaxInt64}
			for group, ms := range retentions {
				offsets := []api.OffsetCommit{{TopicPartition: api.TopicPartition{Topic: "t"}}}
				ctx := calloption.WithRetention(ctx, ms)
				if err := b.CommitOffsets(ctx, api.MemberRef{Group: group, Generation: -1}, offsets); err != nil {
					t.Fatal(err)
				}
			}
			b = l.start(1)
			stored := level >= feature.OffsetRetention
			restored, err := decodeCheckpoint(checkpoint(t, b.cfg.Machine))
			if err != nil || (restored["long"].keptUntil != 0) != stored {
				t.Fatalf("level %d: the checkpoint has %+v: %v", level, restored["long"], err)
			}
			for days := int64(4); days <= 12; days += 4 {
				time.Sleep(4 * day) // virtual time
				for group, ms := range retentions {
					if want := days < 7 || stored && days*dayMs < ms; hasOffsets(t, b, group) != want {
						t.Errorf("level %d, day %d: group %s must have offsets: %t", level, days, group, want)
					}
				}
			}
		})
	}
}
