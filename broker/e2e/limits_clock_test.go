package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// jumpy is a wall clock that can be set.
type jumpy struct{ ahead atomic.Int64 }

func (j *jumpy) Now() time.Time       { return time.Now().Add(time.Duration(j.ahead.Load())) }
func (j *jumpy) set(by time.Duration) { j.ahead.Store(int64(by)) }

const years = 365 * 24 * time.Hour

// The brokers' clocks jump, far ahead and back again. Offsets and order do not depend on them, nor do leaderships,
// sessions of group members and who is taken for dead; times that brokers give are what their clocks said.
func TestClockJumps(t *testing.T) {
	t.Parallel()
	clock := &jumpy{}
	c := brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		cfg.Seams.Now = clock.Now
		cfg.ReplaceAfter = time.Hour
	}})
	c.CreateTopic("t", 1, 3, "message.timestamp.type", "LogAppendTime", "retention.ms", "-1")
	members := joinTwo(t, c, "g", "t2", createdWith(c, "t2", 2))
	_, groups := coordinator(c, "g")
	load := c.Load("t", 1)
	load.AwaitProgress(5)
	ctx, cancel := c.Context()
	defer cancel()
	for _, ahead := range []time.Duration{10 * years, -10 * years, 0} {
		clock.set(ahead)
		load.AwaitProgress(10)
		for _, m := range members {
			r, err := groups.Heartbeat(ctx, &pb.HeartbeatRequest{Group: "g", MemberId: m.MemberId, Generation: m.Generation})
			if err != nil || r.Rebalance {
				t.Errorf("with clocks at %s: a member's heartbeat: %v %v", ahead, r, err)
			}
		}
		st, err := pb.NewClusterClient(c.Any()).Status(ctx, &pb.StatusRequest{})
		if err != nil || len(st.Problems) > 0 {
			t.Errorf("with clocks at %s: %v %v", ahead, st.GetProblems(), err)
		}
		for _, b := range st.GetBrokers() {
			if b.State != pb.BrokerState_BROKER_STATE_ALIVE {
				t.Errorf("with clocks at %s: broker %d is %v", ahead, b.BrokerId, b.State)
			}
		}
	}
	load.StopAndVerify()
	times := map[int]bool{}
	for _, r := range c.ReadAll("t", 0) {
		times[time.UnixMilli(r.TimestampMs).Year()-time.Now().Year()] = true
	}
	if !times[0] || !times[10] && !times[9] || !times[-10] && !times[-9] {
		t.Errorf("the records are of %v years", times)
	}
}

// createdWith creates a topic and returns the number of its partitions.
func createdWith(c *brokertest.Cluster, name string, partitions int) int {
	c.CreateTopic(name, int32(partitions), 3)
	return partitions
}

// Producers may give records whatever times they like; they are stored in the order in which they came, found by time
// as well as they can be, and do not keep a broker from dropping what is old.
func TestTimesOfRecords(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("t", 1, 1)
	ctx, cancel := c.Context()
	defer cancel()
	cl := newClient(t, c)
	p := newProducer(t, cl)
	now := time.Now().UnixMilli()
	stamps := []int64{now, 1<<62 - 1, 0, now - 1000, now * 1_000_000, 1, now + 1}
	for i, ms := range stamps {
		if _, err := p.Append(ctx, "t", 0,
			[]*client.Record{{Timestamp: time.UnixMilli(ms), Value: []byte(fmt.Sprint(i))}}); err != nil {
			t.Fatalf("timestamp %d: %v", ms, err)
		}
	}
	got := c.ReadAll("t", 0)
	if len(got) != len(stamps) {
		t.Fatalf("%d records", len(got))
	}
	for i, r := range got {
		if r.TimestampMs != stamps[i] || string(r.Value) != fmt.Sprint(i) {
			t.Errorf("record %d: %v", i, r)
		}
	}
	log := pb.NewLogClient(c.Any())
	for _, x := range []struct{ at, want int64 }{{-1 << 63, 0}, {0, 0}, {now, 0}, {now + 1, 1}, {1<<62 - 1, 1},
		{1 << 62, -1}, {1<<63 - 1, -1}} {
		r, err := log.ListOffsets(ctx, &pb.ListOffsetsRequest{Partitions: []*pb.ListOffsetsPartition{
			{Topic: "t", Position: &pb.ListOffsetsPartition_TimestampMs{TimestampMs: x.at}}}})
		if err != nil || r.Offsets[0].Offset != x.want || r.Offsets[0].Error != nil {
			t.Errorf("the first record at %d or later: %v %v, want %d", x.at, r, err, x.want)
		}
	}
}

// TestClockJumpBeforeAReplicaOpens: the broker knows that its clock has jumped, and so does a replica that it opens
// afterwards. Retention drops the record that is old, and not the one behind it.
func TestClockJumpBeforeAReplicaOpens(t *testing.T) {
	t.Parallel()
	clock := &jumpy{}
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.Seams.Now, cfg.Seams.RetentionEvery = clock.Now, 10*time.Millisecond
	}})
	ctx, cancel := c.Context()
	defer cancel()
	clock.set(years)
	c.CreateTopic("t", 1, 1, "retention.ms", "-1")
	p := newProducer(t, newClient(t, c))
	for i, at := range []time.Time{time.Now().Add(-years), time.Now(), time.Now()} {
		clock.set(time.Duration(1+i) * years) // each record gets a segment
		if _, err := p.Append(ctx, "t", 0, []*client.Record{{Timestamp: at}}); err != nil {
			t.Fatal(err)
		}
	}
	b := c.Broker(1)
	if _, err := b.AlterTopic(ctx, api.AlterTopicRequest{Name: "t", Unset: []string{"retention.ms"}}); err != nil {
		t.Fatal(err)
	}
	var first api.ListedOffset
	c.Eventually("the old record goes", func() (err error) {
		first, err = b.ListOffset(ctx, api.TopicPartition{Topic: "t"}, api.Position{Kind: api.PositionEarliest})
		if err == nil && first.Offset == 0 {
			err = errors.New("it is there")
		}
		return err
	})
	if first.Offset != 1 {
		t.Errorf("the log begins at %d", first.Offset)
	}
}

// TestOneClockIsWrong: a queue's leader starts with a clock that is a year ahead, and then it jumps far back. The other
// brokers outvote that clock. So messages get the true time, by which they expire and their delays end.
func TestOneClockIsWrong(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("jobs", 1, 3, "queue", "true", "queue.expire.ms", "3600000")
	c.AwaitPreferred("jobs")
	clock, id := &jumpy{}, c.Leader("jobs", 0)
	clock.set(years)
	c.Stop(id)
	c.Restart(id, func(cfg *broker.Config) { cfg.Seams.Clock, cfg.Seams.ClocksWait = clock.Now, brokertest.Patience })
	c.AwaitPreferred("jobs")
	ctx, cancel := c.Context()
	defer cancel()
	for _, ahead := range []time.Duration{years, -50 * years, 0} {
		clock.set(ahead)
		c.Eventually("a message is sent", func() error {
			sent, err := c.Broker(id).SendMessages(ctx, "jobs", []api.Message{{Value: []byte("job")}})
			if err != nil || sent[0].Err != nil {
				return fmt.Errorf("%v, %w", sent, err)
			}
			if at := time.UnixMilli(c.ReadAll("jobs", 0)[sent[0].Offset].TimestampMs); time.Since(at).Abs() > time.Hour {
				t.Fatalf("with a clock %s ahead, a message has the time %s", ahead, at)
			}
			return nil
		})
		if got := receive(t, c, id, 1, brokertest.Patience, time.Hour); len(got) != 1 {
			t.Fatalf("with a clock %s ahead, the message is not given out", ahead)
		}
	}
}

// wrongStart is a cluster in which broker 1 starts again with a clock that is a year ahead.
type wrongStart struct {
	*brokertest.Cluster
	clock  jumpy
	slow   sync.RWMutex // locked while the other brokers do not tell their clocks
	asked  atomic.Int32 // the reads of their clocks that wait for slow
	answer func()       // lets them tell, after restart
}

func newWrongStart(t *testing.T, tune func(*broker.Config)) *wrongStart {
	w := &wrongStart{}
	w.Cluster = brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		tune(cfg)
		s := &cfg.Seams
		s.Clock, s.ClocksWait = w.clock.Now, brokertest.Patience
		if cfg.ID != 1 {
			s.Now, s.Clock = time.Now, func() time.Time {
				w.asked.Add(1)
				defer w.asked.Add(-1)
				w.slow.RLock()
				defer w.slow.RUnlock()
				return time.Now()
			}
		}
	}})
	return w
}

// restart returns when broker 1 has the current metadata, and has not compared its clock.
func (w *wrongStart) restart(ctx context.Context) {
	w.T.Helper()
	w.Stop(1)
	w.clock.set(years)
	w.slow.Lock()
	w.answer = sync.OnceFunc(w.slow.Unlock)
	w.T.Cleanup(w.answer)
	w.Launch(1)
	if err := w.Broker(1).AwaitCurrent(ctx); err != nil {
		w.T.Fatal(err)
	}
}

// TestWrongClockAtTheStart: a broker starts with a clock that is a year ahead, and the others are slow to tell theirs.
// Meanwhile retention drops nothing, and no message gets the wrong time.
func TestWrongClockAtTheStart(t *testing.T) {
	t.Parallel()
	c := newWrongStart(t, func(cfg *broker.Config) { cfg.Seams.RetentionEvery = 10 * time.Millisecond })
	ctx, cancel := c.Context()
	defer cancel()
	for name, at := range map[string]api.BrokerID{"t": 1, "jobs": 2} {
		req := api.CreateTopicRequest{Name: name, Assignment: [][]api.BrokerID{{at}}}
		if _, err := c.Broker(at).CreateTopic(ctx, req); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := newProducer(t, newClient(t, c.Cluster)).Append(ctx, "t", 0, []*client.Record{{}}); err != nil {
		t.Fatal(err)
	}
	c.restart(ctx)
	defer time.AfterFunc(time.Second, c.answer).Stop() // a broker that does not wait has the time to do harm
	c.Eventually("a message is sent", func() error {
		sent, err := c.Broker(1).SendMessages(ctx, "jobs", []api.Message{{Value: []byte("job")}})
		if err != nil {
			return err
		}
		return sent[0].Err
	})
	c.slow.RLock() // until the others answer
	defer c.slow.RUnlock()
	if at := time.UnixMilli(c.ReadAll("jobs", 0)[0].TimestampMs); time.Since(at).Abs() > time.Hour {
		t.Errorf("the message has the time %s", at)
	}
	if len(c.ReadAll("t", 0)) != 1 {
		t.Error("retention has dropped a new record")
	}
}

// TestWrongClockAndLostCallsAtTheStart: a broker with a wrong clock loses its connections while it asks for the time.
func TestWrongClockAndLostCallsAtTheStart(t *testing.T) {
	t.Parallel()
	c := newWrongStart(t, func(*broker.Config) {})
	ctx, cancel := c.Context()
	defer cancel()
	req := api.CreateTopicRequest{Name: "jobs", Assignment: [][]api.BrokerID{{2}}}
	if _, err := c.Broker(2).CreateTopic(ctx, req); err != nil {
		t.Fatal(err)
	}
	c.restart(ctx)
	c.Eventually("both brokers are asked for the time", func() error {
		if n := c.asked.Load(); n < 2 {
			return fmt.Errorf("%d are", n)
		}
		return nil
	})
	c.Isolate(1)
	sent, err := c.Broker(1).SendMessages(ctx, "jobs", []api.Message{{Value: []byte("early")}})
	if err == nil || !api.CodeOf(err).Retriable() || !strings.Contains(err.Error(), "clock") {
		t.Fatalf("a message was not refused before the comparison: %+v, %v", sent, err)
	}
	c.Heal(1)
	c.answer()
	c.AwaitReady(1)
	sent, err = c.Broker(1).SendMessages(ctx, "jobs", []api.Message{{Value: []byte("job")}})
	if err != nil || sent[0].Err != nil {
		t.Fatal(sent, err)
	}
	if at := time.UnixMilli(c.ReadAll("jobs", 0)[0].TimestampMs); time.Since(at).Abs() > time.Hour {
		t.Errorf("the message has the time %s", at)
	}
}

// TestFewWrongClocksOutvoteNobody: three brokers of seven have the same wrong time. They have the lowest IDs.
func TestFewWrongClocksOutvoteNobody(t *testing.T) {
	t.Parallel()
	clock := &jumpy{}
	clock.set(-years)
	c := brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		if cfg.Seams.ClocksWait = brokertest.Patience; cfg.ID <= 3 {
			cfg.Seams.Clock = clock.Now
		}
	}})
	for id := api.BrokerID(4); id <= 7; id++ {
		c.Add(id)
	}
	if by := inside(c.Broker(7)).CompareClocks(); by != 0 {
		t.Errorf("a broker whose clock is right corrects it by %s", by)
	}
}
