package recordcmd

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/replay"
)

// parseRange reads --from and --until, and returns the N of count:N or 0.
func (o *ConsumeOptions) parseRange() (count int64, _ error) {
	chosen := len(o.partitions)
	from, err := CutPartition("--from", o.from, &o.partitions)
	if err != nil {
		return 0, err
	}
	until, err := CutPartition("--until", o.until, &o.partitions)
	if err != nil {
		return 0, err
	}
	if o.Group != "" && len(o.partitions) > chosen {
		return 0, cli.UsageErrorf("PARTITION@OFFSET cannot be used with --group: see 'flotilla group reset-offsets'")
	}
	now := time.Now()
	if o.Start, err = parsePlace("--from", from, now); err != nil {
		return 0, err
	}
	if name, _, hasArg := CutKeyword(until); !hasArg || name != "offset" && name != "time" {
		o.UntilEnd, count, err = parseUntil(until)
		return count, err
	}
	o.UntilEnd = true
	if o.stop, err = parsePlace("--until", until, now); err != nil {
		return 0, err
	}
	if o.stop.Kind == o.Start.Kind && o.stop.value < o.Start.value {
		return 0, cli.UsageErrorf("--until %s is before --from %s", o.until, o.from)
	}
	return 0, nil
}

// offsetsAt applies --read-committed.
func (o *ConsumeOptions) offsetsAt(
	ctx context.Context, c *client.Client, tps []client.TopicPartition, p client.Position,
) (map[client.TopicPartition]int64, error) {
	if o.committed {
		p = p.Committed()
	}
	return OffsetsAt(ctx, c, tps, p)
}

// findEnds returns the offsets before which consume stops, or nil if it does not. None is beyond the present end.
func (o *ConsumeOptions) findEnds(
	ctx context.Context, c *client.Client, tps []client.TopicPartition,
) (map[client.TopicPartition]int64, error) {
	if !o.UntilEnd {
		return nil, nil
	}
	ends, err := o.offsetsAt(ctx, c, tps, client.Latest())
	if err != nil || o.stop.Kind == 0 {
		return ends, err
	}
	stops, err := o.offsetsAt(ctx, c, tps, o.stop.Position())
	for tp, stop := range stops {
		if stop < 0 || o.unordered[tp.Partition] {
			continue
		}
		if o.Start.Kind == startOffset {
			stop = max(stop, o.Start.value) // the range is empty, but its start is not past the partition's end
		}
		ends[tp] = min(ends[tp], stop)
	}
	return ends, err
}

func (o *ConsumeOptions) landingsAt(
	ctx context.Context, c *client.Client, tps []client.TopicPartition, at StartAt,
) ([]replay.Landing, error) {
	if at.Kind != startTime {
		return nil, nil
	}
	offsets, err := o.offsetsAt(ctx, c, tps, at.Position())
	if err != nil {
		return nil, err
	}
	return Landings(ctx, c.Admin(), tps, offsets, at.Time())
}

// startCheckTimeout bounds the check of --from, so that an unavailable partition does not hold up the others.
const startCheckTimeout = 3 * time.Second

// checkTimes warns where a record with a wrong timestamp captures --from or --until. To stop at such a record would
// lose the rest of the range, so o.unordered notes its partition. A group does stop, because it commits what it reads.
func (o *ConsumeOptions) checkTimes(ctx context.Context, a *cli.App, c *client.Client, topic string, n int32) error {
	tps, err := ChoosePartitions(topic, n, o.partitions)
	if err != nil {
		return err
	}
	stops, err := o.landingsAt(ctx, c, tps, o.stop)
	if err != nil {
		return err
	}
	o.unordered = map[int32]bool{}
	for i, l := range stops {
		if o.Group != "" {
			WarnAboutLanding(a, tps[i], l, "the group stops there")
		} else if l.Warning != "" {
			o.unordered[tps[i].Partition] = true
			WarnAboutLanding(a, tps[i], l, "the partition is read to its end, and its records are selected by timestamp")
		}
	}
	ctx, cancel := context.WithTimeout(ctx, startCheckTimeout)
	defer cancel()
	starts, _ := o.landingsAt(ctx, c, tps, o.Start) // the consumer reports what cannot be read
	for i, l := range starts {
		if !o.unordered[tps[i].Partition] {
			WarnAboutLanding(a, tps[i], l, "they are printed too")
		}
	}
	return nil
}

// selectByTime makes out skip the records of unordered partitions that are outside the range.
func (o *ConsumeOptions) selectByTime(out *RecordWriter) {
	if len(o.unordered) == 0 {
		return
	}
	filter := out.matches
	out.matches = func(r *client.Record) (bool, error) {
		outside := r.Timestamp.Before(o.Start.Time()) || !r.Timestamp.Before(o.stop.Time())
		if outside && o.unordered[r.Partition] {
			return false, nil
		}
		if filter == nil {
			return true, nil
		}
		return filter(r)
	}
}
