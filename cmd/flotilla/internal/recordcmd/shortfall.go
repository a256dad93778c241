package recordcmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/replay"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

// Lookup finds offsets in a partition for the checks of package replay.
func Lookup(ctx context.Context, admin *client.Admin, tp client.TopicPartition) replay.Lookup {
	return func(ms int64) (int64, error) {
		at := client.AtTime(time.UnixMilli(ms))
		switch ms {
		case replay.LogStart:
			at = client.Earliest()
		case replay.LogEnd:
			at = client.Latest()
		}
		listed := admin.ListOffsets(ctx, map[client.TopicPartition]client.Position{tp: at})[tp]
		return listed.Offset, listed.Err
	}
}

// Warnings collects warnings about partitions.
type Warnings []string

// Add ignores an empty warning.
func (w *Warnings) Add(tp client.TopicPartition, warning string) {
	if warning != "" {
		*w = append(*w, fmt.Sprintf("%s/%d: %s", topicname.Shown(tp.Topic), tp.Partition, warning))
	}
}

// Print shortens a long list.
func (w *Warnings) Print(stderr io.Writer) {
	for _, warning := range replay.Abridge(*w) {
		cli.Printf(stderr, "warning: %s\n", warning)
	}
}

// shortfall tells the user where consume reads less than was asked.
type shortfall struct {
	mu     sync.Mutex // guards stderr, since the consumer and a timer also warn
	stderr io.Writer
	// atEnd has the reasons for which the read will end early. They do not apply if --count ends it before.
	atEnd Warnings
}

func (s *shortfall) print(warnings Warnings) {
	s.mu.Lock()
	defer s.mu.Unlock()
	warnings.Print(s.stderr)
}

// groupMoved reports that a group has left an offset that is out of range. Without a group, that is an error.
func (s *shortfall) groupMoved(tp client.TopicPartition, offset, logStart int64) {
	reason := "that is beyond the end, so it continues at --from"
	if offset < logStart {
		reason = replay.Deleted(logStart)
	}
	var w Warnings
	w.Add(tp, fmt.Sprintf("the group was at offset %d, but %s", offset, reason))
	s.print(w)
}

// checkDeleted warns if the range has, or may have had, records that were deleted.
func (o *ConsumeOptions) checkDeleted(ctx context.Context, c *client.Client, tps []client.TopicPartition) {
	if !o.UntilEnd { // an unavailable partition must not hold up the others
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeCheckTimeout)
		defer cancel()
	}
	var w Warnings
	for _, tp := range tps {
		warning, err := o.deletedIn(Lookup(ctx, c.Admin(), tp))
		if err != nil {
			w.Add(tp, "the check for deleted records stopped here: "+err.Error())
			break
		}
		w.Add(tp, warning)
	}
	o.short.print(w)
}

// deletedIn checks one partition. A read from the earliest record misses nothing, unless its whole range is gone.
func (o *ConsumeOptions) deletedIn(find replay.Lookup) (warning string, _ error) {
	fromOldest := o.Start.Kind == StartEarliest && o.Group == ""
	switch {
	case o.Start.Kind == startTime:
		return find.CheckTime(o.Start.value)
	case o.Start.Kind == StartLast:
		return checkLast(find, o.Start.value)
	case fromOldest && o.stop.Kind == startTime:
		return find.CheckTime(o.stop.value)
	case fromOldest && o.stop.Kind == startOffset && o.stop.value > 0:
		return find.CheckRetained(o.stop.value - 1)
	}
	return "", nil
}

func checkLast(find replay.Lookup, n int64) (warning string, _ error) {
	start, err := find(replay.LogStart)
	if err != nil || start == 0 {
		return "", err
	}
	end, err := find(replay.LogEnd)
	if err != nil || record.Distance(record.Offset(start), record.Offset(end)) >= n {
		return "", err
	}
	return replay.Deleted(start), nil
}

// checkCommits warns of a group's offsets beyond the end of the log, because --until takes such a partition as read.
func (o *ConsumeOptions) checkCommits(
	ctx context.Context, c *client.Client, tps []client.TopicPartition, ends map[client.TopicPartition]int64,
) {
	if o.Group == "" || !o.UntilEnd {
		return
	}
	committed, _ := c.Admin().FetchOffsets(ctx, o.Group, tps...) // the read asks again, and reports a failure
	var w Warnings
	for _, tp := range tps {
		offset := committed[tp].Offset
		if offset <= ends[tp] {
			continue
		}
		end, err := Lookup(ctx, c.Admin(), tp)(replay.LogEnd)
		if err == nil && offset > end {
			w.Add(tp, fmt.Sprintf("the group is at offset %d, which is beyond the end at %d: reset its offsets", offset, end))
		}
	}
	o.short.print(w)
}

// checkedEnds is findEnds that also reports what the read will lack.
func (o *ConsumeOptions) checkedEnds(
	ctx context.Context, c *client.Client, tps []client.TopicPartition,
) (map[client.TopicPartition]int64, error) {
	if o.short == nil {
		return o.findEnds(ctx, c, tps)
	}
	// The uncommitted ends come first, so that a record that arrives in between is not taken for a transaction.
	uncommitted := *o
	uncommitted.committed = false
	wanted, err := uncommitted.findEnds(ctx, c, tps)
	ends := wanted
	if err == nil && o.committed {
		ends, err = o.findEnds(ctx, c, tps)
	}
	if err != nil {
		return nil, err
	}
	o.checkDeleted(ctx, c, tps)
	o.checkCommits(ctx, c, tps, wanted)
	for _, tp := range tps {
		blocked, err := o.wantsAny(ctx, c, tp, ends[tp], wanted[tp])
		switch end := max(ends[tp], wanted[tp]); {
		case err != nil:
			return nil, err
		case blocked:
			o.short.atEnd.Add(tp, replay.OpenTransaction(ends[tp], end))
		case o.stop.Kind == startOffset && o.stop.value > end:
			o.short.atEnd.Add(tp, replay.BeyondEnd(o.stop.value, end))
		}
	}
	return ends, nil
}

// wantsAny reports whether the range includes any of the offsets [from, end). For a range of time it reads them,
// because timestamps need not be in order.
func (o *ConsumeOptions) wantsAny(
	ctx context.Context, c *client.Client, tp client.TopicPartition, from, end int64,
) (bool, error) {
	if o.Start.Kind == startOffset {
		from = max(from, o.Start.value)
	}
	if from >= end || o.Start.Kind == startLatest && o.Group == "" {
		return false, nil
	}
	if !o.selectsByTime() {
		return true, nil
	}
	source, err := NewPartitionSource(c, []client.TopicPartition{tp}, map[client.TopicPartition]int64{tp: end},
		ConsumeOptions{Start: StartAt{Kind: startOffset, value: from}, rack: o.rack})
	if err != nil {
		return false, err
	}
	defer source.Close()
	for !source.finished {
		records, err := source.Poll(ctx)
		if err != nil || slices.ContainsFunc(records, o.inTimeRange) {
			return true, ctx.Err() // what cannot be read may be in the range
		}
	}
	return false, nil
}
