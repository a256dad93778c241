package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
)

// TestScrubRepairs damages a stored segment of a follower that runs and that nobody reads from: scrubbing alone finds
// it, and the replica is rebuilt from the others while the broker goes on.
func TestScrubRepairs(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		cfg.Scrub = broker.ScrubConfig{BytesPerSecond: 64 << 20, Every: 100 * time.Millisecond}
	}})
	c.CreateTopic("t", 1, 3, "segment.bytes", "65536")
	for range 10 {
		c.Produce("t", 0, strings.Repeat("x", 20_000))
	}
	c.WaitReplicated("t", 0, 1, 2, 3)
	victim := c.Leader("t", 0)%3 + 1
	tp := api.TopicPartition{Topic: "t"}
	before, _ := c.Broker(victim).LocalReplica(tp)
	dirs := c.ReplicaDirs(victim)
	if len(dirs) != 1 {
		t.Fatalf("broker %d has %v", victim, dirs)
	}
	dir := filepath.Join(c.Node(victim).Dir, "partitions", dirs[0])
	if files, err := filepath.Glob(filepath.Join(dir, "*.log")); err != nil || len(files) < 2 {
		t.Fatalf("no sealed segment: %v, %v", files, err)
	}
	flipBytes(t, dir)
	c.Eventually("the replica is back under another name", func() error {
		st, ok := c.Broker(victim).LocalReplica(tp)
		if !ok || st.LocalID == before.LocalID {
			return fmt.Errorf("open: %v, as %s, was %s", ok, st.LocalID, before.LocalID)
		}
		return nil
	})
	c.WaitReplicated("t", 0, 1, 2, 3)
	c.EnsureSame("t", 0)
	c.Eventually("the damaged files are gone", func() error { return c.FilesMatch("t") })
	if got := c.ReadAll("t", 0); len(got) != 10 {
		t.Errorf("%d records of 10", len(got))
	}
}

// A pass goes on after a restart, and the time from which the alert counts stays until a pass has ended.
func TestScrubResumes(t *testing.T) {
	t.Parallel()
	const (
		since     = "flotilla_scrub_pending_since_timestamp_seconds"
		completed = "flotilla_scrub_last_completed_timestamp_seconds"
		verified  = "flotilla_scrub_bytes_total"
		size      = 60_000 // of a record, and so of a segment
	)
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: withMetrics})
	c.CreateTopic("t", 1, 1, "segment.bytes", "65536")
	for range 100 {
		c.Produce("t", 0, strings.Repeat("x", size))
	}
	first := metricsOf(c, 1)[since]
	restart := func(rate int64, every time.Duration) {
		c.Stop(1)
		c.Restart(1, func(cfg *broker.Config) { cfg.Scrub = broker.ScrubConfig{BytesPerSecond: rate, Every: every} })
	}
	await := func(name string, least float64) (all map[string]float64) {
		c.Eventually(name, func() error {
			all = metricsOf(c, 1)
			if all[name] < least {
				return fmt.Errorf("%v, want %v", all[name], least)
			}
			return nil
		})
		return all
	}
	restart(2*size, time.Millisecond)
	await(verified, 6*size) // the checkpoints come first, and are as large as about three segments

	restart(1, time.Millisecond)
	got := await(verified, 1)
	// One scrape can read the gauge before the pass has begun, and the counter after. At this rate, neither moves on.
	got = await("flotilla_scrub_pass_bytes", got[verified]+size)
	if got["flotilla_scrub_pass_bytes"]-got[verified] < size || got[since] != first || first == 0 {
		t.Errorf("the pass is at %v bytes, and pending since %v, not %v", got["flotilla_scrub_pass_bytes"], got[since], first)
	}

	restart(1<<30, time.Millisecond)
	await(completed, 1)
	restart(1, time.Hour)
	if got := metricsOf(c, 1); got[completed] == 0 || got[since] <= first {
		t.Errorf("completed at %v, and pending since %v", got[completed], got[since])
	}
}
