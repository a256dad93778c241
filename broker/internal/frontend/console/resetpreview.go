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
