package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/replay"
)

// obstacle is why a read cannot pass an offset for now.
type obstacle struct {
	position
	reason string
}

// noteObstacles replaces the obstacles with those of a fetch.
func (r *reader) noteObstacles(results []api.FetchResult) {
	r.obstacles = nil
	for i := range results {
		read := &results[i]
		at := *r.positionOf(read.Partition)
		switch {
		case read.Err != nil:
			r.obstacles = append(r.obstacles, obstacle{at, "it cannot be read at the moment: " + read.Err.Error()})
		case r.isolation == record.ReadCommitted && max(read.Stable, at.offset) < read.HighWatermark:
			at.offset = read.Stable
			r.obstacles = append(r.obstacles,
				obstacle{at, replay.OpenTransaction(int64(read.Stable), int64(read.HighWatermark))})
		}
	}
	slices.SortFunc(r.obstacles, func(a, b obstacle) int { return int(a.partition - b.partition) })
}

// appendWarnings adds the member "warnings" to an object if the read may have skipped deleted records, which it reports
// once, or if the cursor has reached an obstacle.
func (r *reader) appendWarnings(b []byte) []byte {
	var warnings []string
	if r.timeWarning != "" {
		warnings = append(warnings, "the time "+r.timeWarning)
		r.timeWarning = ""
	}
	for i, warning := range r.deleted {
		if warning != "" {
			warnings = append(warnings, fmt.Sprintf("partition %d: %s", r.cursor.positions[i].partition, warning))
		}
	}
	r.deleted = nil
	for _, o := range r.obstacles {
		if r.left > 0 && r.positionOf(o.partition).offset >= o.offset {
			warnings = append(warnings, fmt.Sprintf("partition %d: %s", o.partition, o.reason))
		}
	}
	if len(warnings) == 0 {
		return b
	}
	text, _ := json.Marshal(replay.Abridge(warnings)) // strings always encode
	return append(append(b, `,"warnings":`...), text...)
}

// commitCheckTimeout bounds checkCommits, because a commit does not depend on the leaders of its partitions.
const commitCheckTimeout = 250 * time.Millisecond

// checkCommits warns about offsets outside their partitions. It leaves out partitions that do not answer in time.
func (q *request) checkCommits(offsets []api.OffsetCommit) []string {
	ctx, cancel := context.WithTimeout(q.ctx, commitCheckTimeout)
	defer cancel()
	g, ctx := panics.WithContext(ctx)
	g.SetLimit(8)
	warnings := make([]string, min(len(offsets), partitionsMax))
	for i, o := range offsets[:len(warnings)] {
		g.Go(func() error {
			warning, _ := anywhere.Lookup(ctx, q.broker, o.TopicPartition).CheckOffset(int64(o.Offset))
			if warning != "" {
				warnings[i] = fmt.Sprintf("%s/%d: %s", o.Topic, o.Partition, warning)
			}
			return nil
		})
	}
	_ = g.Wait() // the checks return no errors
	return replay.Abridge(slices.DeleteFunc(warnings, func(warning string) bool { return warning == "" }))
}
