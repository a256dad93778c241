package recordcmd

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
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
	if err != nil || o.stop.Kind == 0 || o.selectsByTime() {
		return ends, err
	}
	stops, err := o.offsetsAt(ctx, c, tps, o.stop.Position())
	for tp, stop := range stops {
		if stop >= 0 {
			ends[tp] = min(ends[tp], stop)
		}
	}
	return ends, err
}

// selectsByTime reports whether consume reads to the end, and prints the records within a range of time. Timestamps
// need not be in order, so an earlier stop could lose some. A group does stop, because it commits what it reads.
func (o *ConsumeOptions) selectsByTime() bool { return o.stop.Kind == startTime && o.Group == "" }

// timeCheckTimeout bounds checkTimes, so that an unavailable partition does not hold up the others.
const timeCheckTimeout = 3 * time.Second

// checkTimes warns where a record with a wrong timestamp captures --from, or the --until of a group. It ignores errors,
// which the consumer reports.
func (o *ConsumeOptions) checkTimes(ctx context.Context, a *cli.App, c *client.Client, topic string, n int32) {
	at, consequence := o.Start, "they are printed too"
	if o.Group != "" {
		at, consequence = o.stop, "the group stops there"
	}
	if at.Kind != startTime || o.selectsByTime() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, timeCheckTimeout)
	defer cancel()
	tps, _ := ChoosePartitions(topic, n, o.partitions)
	offsets, err := o.offsetsAt(ctx, c, tps, at.Position())
	if err != nil {
		return
	}
	landings, _ := Landings(ctx, c.Admin(), tps, offsets, at.Time())
	for i, l := range landings {
		WarnAboutLanding(a, tps[i], l, consequence)
	}
}

// selectByTime makes out skip the records that are outside the range of time.
func (o *ConsumeOptions) selectByTime(out *RecordWriter) {
	if !o.selectsByTime() {
		return
	}
	filter := out.matches
	out.matches = func(r *client.Record) (bool, error) {
		if !o.inTimeRange(r) {
			return false, nil
		}
		if filter == nil {
			return true, nil
		}
		return filter(r)
	}
}

func (o *ConsumeOptions) inTimeRange(r *client.Record) bool {
	return !r.Timestamp.Before(o.Start.Time()) && r.Timestamp.Before(o.stop.Time())
}
