package fetcher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

const retryMin, retryMax = 25 * time.Millisecond, time.Second

// stopError is a reason to stop a partition, which retrying cannot cure.
type stopError string

func (e stopError) Error() string { return string(e) }

func stopf(format string, args ...any) error { return stopError(fmt.Sprintf(format, args...)) }

// copier mirrors one partition, in one session after another.
type copier struct {
	link     *link
	target   Partition
	progress *progress
}

// session lasts until any error, which includes a change of leader on either side.
type session struct {
	*copier
	at       location
	writer   *partition.MirrorWriter
	outcomes outcomes
	last     []byte // the mirror's last batch, until it has been compared with the source's
	caughtUp bool
}

func (c *copier) run(ctx context.Context) {
	logger := c.link.logger.With("topic", c.target.Topic, "partition", c.target.Partition)
	for pause := time.Duration(0); wake.Pause(ctx, pause); pause = min(max(2*pause, retryMin), retryMax) {
		s := &session{copier: c}
		err := s.run(ctx)
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, partition.ErrNotMirror) {
			continue
		}
		if c.progress.failed(err) {
			pause = 0
			logger.Debug("mirroring was interrupted", "error", err)
		}
		final := errors.As(err, new(stopError)) || errors.Is(err, partition.ErrUnmirrorable)
		if final && s.writer.Stop(ctx, err.Error()) == nil {
			logger.Error("mirroring has stopped", "reason", err)
		}
	}
}

// run returns the error that ended the session.
func (s *session) run(ctx context.Context) (err error) {
	replica := s.target.Replica
	if s.writer, err = replica.OpenMirror(ctx, s.outcomes.resolve); err != nil {
		return err
	}
	s.caughtUp = replica.MirrorState().CaughtUp
	if s.last, err = lastBatch(ctx, replica); err != nil {
		return err
	}
	if s.at, err = s.link.locate(ctx, s.target); err != nil {
		return err
	}
	s.outcomes.read = func(ctx context.Context, from record.Offset) chunk {
		return s.link.readCommitted(ctx, position{s.at, from})
	}
	from, err := s.firstOffset(ctx)
	if err != nil {
		return err
	}
	return s.follow(ctx, from)
}

// firstOffset checks that the source's log still contains the mirror's end, and returns where to fetch.
func (s *session) firstOffset(ctx context.Context) (record.Offset, error) {
	start, err := s.link.listOffset(ctx, s.at, earliestOffset)
	switch next := s.writer.Next(); {
	case err != nil:
		return 0, fmt.Errorf("asking for the source's log start: %w", err)
	case start > next && s.target.Replica.MirrorState().Begun:
		return 0, stopf("retention at the source has overtaken the mirror: offsets %d to %d were deleted before they "+
			"were copied", next, start-1)
	case start >= next || s.last == nil:
		s.last = nil
		return max(start, next), nil
	default:
		return next - 1, nil
	}
}

func (s *session) follow(ctx context.Context, from record.Offset) error {
	poller := s.link.pollerOf(s.at.leader)
	sub := poller.subscribe(position{s.at, from}, s.progress)
	defer poller.unsubscribe(sub)
	for {
		select {
		case c := <-sub.chunks:
			if err := s.check(ctx, c); err != nil {
				return err
			}
			if err := s.append(ctx, c, from); err != nil {
				return err
			}
			poller.release(sub, c)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// check returns an error unless the chunk continues the mirror's log.
func (s *session) check(ctx context.Context, c chunk) error {
	next := s.writer.Next()
	if errors.Is(c.err, kerr.OffsetOutOfRange) || c.err == nil && c.end < next {
		// A fetch may show the stale high watermark of a new or deposed leader. ListOffsets fails there instead.
		end, err := s.link.listOffset(ctx, s.at, latestOffset)
		if err == nil && end < next {
			return stopf("the source was truncated: it ends at offset %d, and the mirror at %d", end, next)
		}
		c.err = cmp.Or(err, c.err, error(kerr.OffsetNotAvailable))
	}
	if c.err != nil {
		return fmt.Errorf("fetching offset %d from source broker %d: %w", next, s.at.leader, c.err)
	}
	if s.last != nil && len(c.batches) > 0 {
		if err := compareBatches(s.last, c.batches[0]); err != nil {
			return err
		}
		s.last = nil
	}
	return s.writer.Err()
}

// append writes a chunk. from is where the session began to fetch.
func (s *session) append(ctx context.Context, c chunk, from record.Offset) error {
	w, before := s.writer, s.writer.Next()
	s.outcomes.start = c.start
	for _, batch := range c.batches {
		if err := w.Append(ctx, batch); err != nil {
			return err
		}
	}
	if w.Next() > before {
		s.progress.copied(c.bytes, c.last.MaxTimestamp)
	}
	if c.end == from { // an empty source may start above 0
		if err := w.SkipTo(ctx, from); err != nil {
			return err
		}
	}
	if s.last != nil { // the response had no room for this partition, so the logs may still differ
		return nil
	}
	if err := w.Trim(ctx, c.start); err != nil {
		return err
	}
	s.progress.fetched(c.sample, s.target.Replica.Offsets().HighWatermark)
	if s.caughtUp || w.Next() < c.end {
		return nil
	}
	s.caughtUp = true
	return w.MarkCaughtUp(ctx)
}
