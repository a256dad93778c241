package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/mirror/fetcher"
	"github.com/flotilla-log/flotilla/broker/internal/mirror/source"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// rig mirrors topics of one broker into other topics of the same broker, through its Kafka listener.
type rig struct {
	*testing.T
	c *brokertest.Cluster
}

func newRig(t *testing.T) rig {
	t.Parallel()
	return rig{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(c *broker.Config) {
		c.Compaction.Every, c.Seams.RetentionEvery = 20*time.Millisecond, 50*time.Millisecond
	}})}
}

func (r rig) must(_ any, err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r rig) topic(name string, settings ...string) (replica *partition.Replica) {
	r.c.CreateTopic(name, 1, 1, append(settings, "retention.ms", "-1")...)
	r.c.Eventually("a leader", func() (err error) {
		if replica, err = inspect.Of(r.c.Broker(1)).Route.RecordsNow(api.TopicPartition{Topic: name}); err == nil {
			_, err = replica.Serving()
		}
		return err
	})
	return replica
}

func (r rig) mirror(name, of string, settings ...string) fetcher.Partition {
	p := fetcher.Partition{Topic: name, SourceTopic: of, Replica: r.topic(name, settings...)}
	r.must(p.Replica.SetRole(r.Context(), partition.Role{Mode: partition.ModeMirror, Epoch: 1}))
	return p
}

// start runs fetchers without any memory of earlier ones, as on a new leader.
func (r rig) start(partitions ...fetcher.Partition) *fetcher.Fetchers {
	f := fetcher.New(fetcher.Config{})
	r.Cleanup(f.Close)
	f.Update([]fetcher.Link{{Name: "link", Source: source.Config{Brokers: []string{r.c.Broker(1).KafkaAddr()}},
		Partitions: partitions}})
	return f
}

func (r rig) await(f *fetcher.Fetchers, ok func(fetcher.Status) bool) {
	r.Helper()
	r.c.Eventually("the status", func() error {
		for _, s := range f.Status() {
			if !ok(s) {
				return fmt.Errorf("%+v", s)
			}
		}
		return nil
	})
}

func at(end record.Offset) func(fetcher.Status) bool {
	return func(s fetcher.Status) bool { return s.End == int64(end) && s.SourceEnd == s.End && s.Lag == 0 }
}

// committed lists the committed records with their offsets, and counts the markers.
func (r rig) committed(replica *partition.Replica) (records []string, markers int) {
	for o := replica.Offsets(); o.LogStart < o.Stable; {
		res, err := replica.Read(context.Background(),
			partition.ReadRequest{Offset: o.LogStart, MaxBytes: 1 << 20, Isolation: record.ReadCommitted})
		r.must(nil, err)
		visible, err := record.Visible(res.Batches, res.Aborted)
		r.must(nil, err)
		for _, b := range visible {
			r.must(nil, record.Walk(b, recordtest.Limit, func(x *record.Record) error {
				records = append(records, fmt.Sprintf("%d %d %s", x.Offset, x.Timestamp, x.Key))
				return nil
			}))
		}
		markers, o.LogStart = markers+len(res.Batches)-len(visible), res.Next
	}
	return records, markers
}

func TestFollowsLogStart(t *testing.T) {
	r := newRig(t)
	inside, empty := r.topic("inside"), r.topic("empty")
	for _, name := range []string{"inside", "empty"} {
		r.c.Produce(name, 0, "a", "b")
		r.c.Produce(name, 0, "c", "d", "e")
	}
	r.must(inside.DeleteRecords(t.Context(), 3))
	r.must(empty.DeleteRecords(t.Context(), 5))
	a, b := r.mirror("a", "inside"), r.mirror("b", "empty")
	f := r.start(a, b)
	r.await(f, at(5))
	r.c.Produce("inside", 0, "f")
	r.c.Produce("empty", 0, "f")
	r.await(f, at(6))
	if a.Replica.Offsets() != inside.Offsets() || b.Replica.Offsets() != empty.Offsets() {
		t.Errorf("the mirrors have %+v and %+v", a.Replica.Offsets(), b.Replica.Offsets())
	}
}

func TestNewLeaderKnowsTheLagOfAPausedMirror(t *testing.T) {
	r := newRig(t)
	p := r.mirror("behind", "source")
	w, err := p.Replica.OpenMirror(t.Context(), nil)
	r.must(nil, err)
	written := recordtest.Time(time.Now().Add(-time.Hour).UnixMilli())
	r.must(nil, w.Append(t.Context(), recordtest.Batch(1, 8, recordtest.At(0, 0), written)))
	r.must(nil, w.Flush(t.Context()))
	f := r.start()
	f.Update([]fetcher.Link{{Name: "link", Paused: true, Partitions: []fetcher.Partition{p}}})
	r.await(f, func(s fetcher.Status) bool { return s.Lag >= time.Hour })
}

func TestStopsWithReason(t *testing.T) {
	r := newRig(t)
	r.topic("source")
	r.c.Produce("source", 0, "a", "b", "c")
	for name, tc := range map[string]struct {
		values string
		start  record.Offset
		id     byte
		want   string
	}{
		"shorter":     {"a", 0, 0, "truncated"},
		"one-shorter": {"ab", 0, 0, "truncated"},
		"same-length": {"abx", 0, 0, "diverged"},
		"regrown":     {"abxy", 0, 0, "diverged"},
		"overtaken":   {"abcde", 4, 0, "offsets 3 to 3 were deleted"},
		"recreated":   {"abc", 0, 1, "recreated"},
	} {
		p := r.mirror("mirror-"+name, "source")
		f := r.start(p)
		r.await(f, at(3))
		f.Close()
		changed := r.topic(name)
		r.c.Produce(name, 0, strings.Split(tc.values, "")...)
		r.must(changed.DeleteRecords(t.Context(), tc.start))
		p.SourceTopic, p.SourceID[0] = name, tc.id
		r.await(r.start(p), func(s fetcher.Status) bool { return strings.Contains(s.Stopped, tc.want) && s.End == 3 })
	}
}

func TestTransactionsWithoutMarkers(t *testing.T) {
	r := newRig(t)
	table := r.topic("table", "cleanup.policy", "compact", "segment.ms", "50", "delete.retention.ms", "0",
		"min.cleanable.dirty.ratio", "0.01")
	write := func(n int32) {
		ticket, _, err := table.Ticket(7, 0)
		r.must(nil, err)
		r.must(table.Append(t.Context(), partition.AppendRequest{Ticket: &ticket, Batch: recordtest.Batch(1, 8,
			recordtest.Producer(7, 0, n), recordtest.Transactional(),
			recordtest.Keys(func(int) []byte { return fmt.Append(nil, n) }))}))
	}
	// One mirror copies a record whose abort it will never see.
	write(0)
	early := r.mirror("early", "table")
	f := r.start(early)
	r.await(f, at(1))
	f.Close()
	for n := range int32(9) {
		if n > 0 {
			write(n)
		}
		r.must(table.EndTransaction(t.Context(), partition.Marker{ProducerID: 7, Commit: n%2 == 1}))
	}
	var want []string
	r.c.Eventually("the markers are removed", func() error {
		var markers int
		if want, markers = r.committed(table); markers > 1 {
			return errors.New("not yet")
		}
		return nil
	})
	late := r.mirror("late", "table")
	r.await(r.start(early, late), at(18))
	for _, p := range []fetcher.Partition{early, late} {
		if got, _ := r.committed(p.Replica); len(got) != 4 || !slices.Equal(got, want) {
			t.Errorf("%s shows %q, want %q", p.Topic, got, want)
		}
	}
}

func TestQueueDeliversAfterPromotion(t *testing.T) {
	r := newRig(t)
	r.topic("source")
	r.c.Produce("source", 0, "job")
	p := r.mirror("jobs", "source", "queue", "true")
	r.await(r.start(p), at(1))
	req := api.ReceiveRequest{QueueRef: api.QueueRef{Queue: "jobs"}, Max: 1, Wait: 300 * time.Millisecond}
	if got, err := r.c.Broker(1).ReceiveMessages(t.Context(), req); len(got) > 0 || err != nil {
		t.Fatalf("the mirror delivers %v: %v", got, err)
	}
	r.must(p.Replica.SetRole(t.Context(), partition.Role{Epoch: 2}))
	req.Wait = 10 * time.Second
	if got, err := r.c.Broker(1).ReceiveMessages(t.Context(), req); len(got) != 1 || err != nil {
		t.Fatalf("the promoted queue delivers %v: %v", got, err)
	}
}
