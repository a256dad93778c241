package recordcmd

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// closeTimeout bounds the last commit and the goodbye of a group member, also when the command was interrupted.
const closeTimeout = 10 * time.Second

// GroupSource reads as a member of a group. It commits only what was printed, so it does without the client's automatic
// commits. Those include all records that were polled, which are more than were printed if --count is reached or
// standard output is closed. Everything happens on one goroutine, callbacks included.
type GroupSource struct {
	join      func() (*client.GroupConsumer, error)
	Member    *client.GroupConsumer // nil before the first poll
	admin     *client.Admin
	group     string
	ends      map[client.TopicPartition]int64 // nil: it reads for ever
	positions map[client.TopicPartition]int64 // after the last record that this member has printed
	asked     time.Time
	latest    bool // the group begins at the end where it has committed nothing

	every time.Duration
	// the last record printed of each partition, if it is not committed yet
	dirty    map[client.TopicPartition]*client.Record
	commitAt time.Time // when dirty is due
}

func newGroupSource(
	c *client.Client, topic string, ends map[client.TopicPartition]int64, o ConsumeOptions,
) (*GroupSource, error) {
	s := &GroupSource{
		admin: c.Admin(), group: o.Group, ends: ends, positions: map[client.TopicPartition]int64{},
		every: o.CommitInterval, dirty: map[client.TopicPartition]*client.Record{}, latest: o.Start.Kind == startLatest,
	}
	opts := []client.GroupOption{
		client.WithAutoCommit(0), client.WithStart(o.Start.Position()), client.WithOnRevoked(s.revoked),
		client.WithOnLost(s.lost),
	}
	for _, opt := range o.reading() {
		opts = append(opts, opt)
	}
	if o.instanceID != "" {
		opts = append(opts, client.WithInstanceID(o.instanceID))
	}
	if o.strategy != "" {
		strategy, err := client.ParseStrategy(o.strategy)
		if err != nil {
			return nil, cli.UsageErrorf("--strategy: %w", err)
		}
		opts = append(opts, client.WithStrategies(strategy))
	}
	s.join = func() (*client.GroupConsumer, error) { return c.NewGroupConsumer(o.Group, []string{topic}, opts...) }
	return s, nil
}

// Poll joins the group when it is first called. A group that has nothing left to read is not disturbed, since poll is
// not called then.
func (s *GroupSource) Poll(ctx context.Context) (records []*client.Record, err error) {
	if s.Member == nil {
		if s.Member, err = s.join(); err != nil {
			return nil, err
		}
	}
	limited, limit := s.ends != nil, PollInterval
	if wait := time.Until(s.commitAt); s.mayCommit() && (s.ends == nil || wait < PollInterval) {
		limited, limit = true, max(wait, time.Millisecond)
	}
	records, err = PollFor(ctx, limited, limit, s.Member.Poll)
	return beforeEnds(records, s.ends), err
}

// Finished tells whether the group as a whole has read to the end; this member may own no partition at all. What other
// members have read shows in the group's committed offsets. finished asks the coordinator for them, at most once a
// second.
func (s *GroupSource) Finished(ctx context.Context) (bool, error) {
	if s.ends == nil {
		return false, nil
	}
	remaining := s.remaining(nil)
	if remaining > 0 && time.Since(s.asked) < time.Second {
		return false, nil
	}
	if remaining == 0 {
		return true, nil
	}
	s.asked = time.Now()
	committed, err := s.admin.FetchOffsets(ctx, s.group)
	switch {
	case errors.Is(err, client.CodeUnknownGroup) || client.IsRetriable(err):
		return false, nil
	case err != nil:
		return false, err
	}
	s.passGaps(committed)
	return s.remaining(committed) == 0, nil
}

// passGaps has the next commit go up to the ends that this member has reached. Other members wait for that. The last
// offsets of a partition may hold no record: a transaction ended there, or the records were deleted.
func (s *GroupSource) passGaps(committed map[client.TopicPartition]client.Commit) {
	if s.Member == nil {
		return
	}
	for tp, end := range s.ends {
		if at, ok := s.Member.Position(tp); !ok || at < end || committed[tp].Offset >= end {
			continue
		}
		last := client.Record{Topic: tp.Topic, Partition: tp.Partition, LeaderEpoch: -1}
		if printed := s.dirty[tp]; printed != nil {
			last = *printed
		}
		last.Offset = end - 1
		s.dirty[tp] = &last
	}
}

// remaining counts the partitions that neither this member nor, as far as committed tells, the group has read to the
// end.
func (s *GroupSource) remaining(committed map[client.TopicPartition]client.Commit) int {
	n := 0
	for tp, end := range s.ends {
		at := max(s.positions[tp], committed[tp].Offset)
		if s.Member != nil {
			// A partition may end with offsets that hold no record: there a transaction ended.
			if position, ok := s.Member.Position(tp); ok {
				at = max(at, position)
			}
		}
		if _, ok := committed[tp]; end > at || end == 0 && !ok && s.mustBegin(tp) {
			n++
		}
	}
	return n
}

// mustBegin tells whether this member has yet to take up a partition without a committed offset, so that it can commit
// where the group begins. Otherwise the next run would begin at a later end, and miss the records in between.
func (s *GroupSource) mustBegin(tp client.TopicPartition) bool {
	if !s.latest || s.Member == nil {
		return s.latest
	}
	mine := s.Member.Assigned()
	_, begun := s.Member.Position(tp)
	return !begun && (len(mine) == 0 || slices.Contains(mine, tp))
}

// mayCommit tells whether there may be something to commit: printed records, or the end at which the member began. A
// commit of nothing asks no broker.
func (s *GroupSource) mayCommit() bool { return len(s.dirty) > 0 || s.latest }

func (s *GroupSource) Printed(ctx context.Context, records []*client.Record) error {
	if !s.mayCommit() {
		s.commitAt = time.Now().Add(s.every)
	}
	for _, r := range records {
		s.positions[r.TopicPartition()] = r.Offset + 1
		s.dirty[r.TopicPartition()] = r
	}
	if !s.mayCommit() || time.Now().Before(s.commitAt) {
		return nil
	}
	err := s.commit(ctx, maps.Clone(s.dirty))
	if client.IsRetriable(err) || errors.Is(err, context.DeadlineExceeded) {
		return nil // the next commit has it all
	}
	return err
}

// commit commits what was printed of some partitions. A rebalance in between is no failure: what could not be committed
// is read again by the new owner. With no records, it still commits where the member began.
func (s *GroupSource) commit(ctx context.Context, printed map[client.TopicPartition]*client.Record) error {
	s.commitAt = time.Now().Add(s.every)
	err := s.Member.CommitRecords(ctx, slices.Collect(maps.Values(printed))...)
	if err == nil {
		maps.DeleteFunc(s.dirty, func(tp client.TopicPartition, r *client.Record) bool { return printed[tp] == r })
		return nil
	}
	for _, benign := range []error{client.CodeIllegalGeneration, client.CodeUnknownMember, client.CodeRebalanceInProgress,
		client.ErrNotAssigned} {
		if errors.Is(err, benign) {
			return nil
		}
	}
	return err
}

// revoked commits what was printed of partitions that go to others.
func (s *GroupSource) revoked(ctx context.Context, tps []client.TopicPartition) {
	going := maps.Clone(s.dirty)
	maps.DeleteFunc(going, func(tp client.TopicPartition, _ *client.Record) bool { return !slices.Contains(tps, tp) })
	_ = s.commit(ctx, going) // if it fails, the new owners print these records again
	s.lost(ctx, tps)
}

func (s *GroupSource) lost(_ context.Context, tps []client.TopicPartition) {
	for _, tp := range tps {
		delete(s.dirty, tp)
	}
}

// Close commits and leaves the group.
func (s *GroupSource) Close() error {
	if s.Member == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	return errors.Join(s.commit(ctx, maps.Clone(s.dirty)), s.Member.Close(ctx))
}
