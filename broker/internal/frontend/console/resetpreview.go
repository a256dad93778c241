package console

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/replay"
)

// landingsWait bounds the reads of one preview. The rows that are left have no timestamp.
const landingsWait = 5 * time.Second

// boundsWait bounds the lookups of checkBounds.
const boundsWait = 3 * time.Second

const countedByOffsets = "These are counts of offsets, which include transaction markers, aborted records and " +
	"records that compaction has removed."

// addLandings completes the rows of a reset's preview, one for each of resets, with the timestamp of the record that
// is read next. soughtMs is replay.NoTime unless the reset is to a time.
func (p *plan) addLandings(ctx context.Context, b Broker, topics gapFinder, resets []api.OffsetReset, soughtMs int64) {
	ctx, cancel := context.WithTimeout(ctx, landingsWait)
	defer cancel()
	p.TimeColumn = len(p.Heads)
	p.Heads = append(p.Heads, "Lands at")
	unchecked := p.More
	for i := range p.Rows {
		l, err := land(ctx, b, resets[i], soughtMs)
		cell := timeOf(l.TimestampMs)
		switch {
		case err != nil:
			cell = "unknown"
			unchecked++
		case l.TimestampMs == replay.NoTime && topics.endsAt(resets[i].TopicPartition, resets[i].To):
			cell = "the end"
		}
		p.Rows[i] = append(p.Rows[i], cell)
		if l.Warning != "" {
			p.Warnings = append(p.Warnings, placeOf(resets[i].Topic, resets[i].Partition)+": "+l.Warning+".")
		}
	}
	if unchecked > 0 {
		p.Notes = append(p.Notes, "The timestamps of "+plural(unchecked, "partition")+" were not checked.")
	}
}

// checkBounds warns where the target of a reset is outside a partition.
func (p *plan) checkBounds(ctx context.Context, b Broker, resets []api.OffsetReset, target replay.Target) {
	ctx, cancel := context.WithTimeout(ctx, boundsWait)
	defer cancel()
	moves := make([]replay.Move, len(resets))
	for i, r := range resets {
		moves[i] = replay.Move{From: int64(r.From), To: int64(r.To), Find: anywhere.Lookup(ctx, b, r.TopicPartition)}
	}
	found, err := target.Check(moves)
	var warnings partitionWarnings
	for i, warning := range found {
		warnings.add(resets[i].TopicPartition, warning)
	}
	p.Warnings = append(p.Warnings, replay.Abridge(warnings)...)
	if err != nil {
		p.Notes = append(p.Notes, "The target was not compared with the bounds of all partitions.")
	}
}

// land holds a decoder, except while it waits for the partition's leader.
func land(ctx context.Context, b Broker, r api.OffsetReset, soughtMs int64) (replay.Landing, error) {
	decoders <- struct{}{}
	defer func() { <-decoders }()
	return replay.Land(func(from record.Offset) (record.Read, error) {
		<-decoders
		defer func() { decoders <- struct{}{} }()
		return anywhere.ReadFunc(ctx, b, r.TopicPartition)(from)
	}, r.To, soughtMs, time.Now())
}
