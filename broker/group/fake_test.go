package group

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/raftlog"
	"github.com/flotilla-log/flotilla/scripts/leaks"
)

func TestMain(m *testing.M) { leaks.Main(m) }

// fakeLog stands for a coordinator partition: it applies commands in order on all its brokers' machines, if the
// proposer leads. It is meant for synctest bubbles.
type fakeLog struct {
	t     *testing.T
	delay time.Duration // of each proposal

	mu       sync.Mutex
	brokers  []*fakeBroker
	leader   int
	raftTerm uint64
	index    raftlog.Index
	commands int
	// fail, if not nil, says what happens to a proposal: an error, before or after it was applied.
	fail func() (err error, applied bool)
	// hold, if not nil, keeps proposals back until it is closed.
	hold chan struct{}
	// sent, if not nil, is told of each command.
	sent func(cmd []byte)

	// newest is the time of the newest command, which never goes back.
	newest time.Time

	topics sync.Map // name -> int32
	// madeMu guards the rest. It is not mu, because coordinators identify partitions while they hold the lock of their
	// machine, which a proposal takes under mu.
	madeMu sync.Mutex
	// partitions made by create have IDs; those of other topics are all 0.
	made map[api.TopicPartition]api.PartitionID
	next api.PartitionID
}

type fakeBroker struct {
	*Coordinator
	log     *fakeLog
	self    int
	machine *Machine
}

var errNotLeader = &api.Error{Code: api.CodeNotLeader, Message: "not the leader"}

func newFakeLog(t *testing.T, brokers int, s Settings) *fakeLog {
	t.Helper()
	l := &fakeLog{t: t, delay: time.Millisecond}
	var ids atomic.Int64
	for i := range brokers {
		b := &fakeBroker{log: l, self: i, machine: NewMachine(nil)}
		c, err := NewCoordinator(Config{
			Partition: fakePartition{b}, Self: api.Endpoint{ID: api.BrokerID(i)}, Machine: b.machine, Settings: s,
			Partitions: l.partitions, Identify: l.identify, NewID: func() string { return fmt.Sprint(ids.Add(1)) },
		})
		if err != nil {
			t.Fatal(err)
		}
		b.Coordinator = c
		l.brokers = append(l.brokers, b)
	}
	return l
}

// start makes a broker the leader; the one before it does not know yet.
func (l *fakeLog) start(i int) *fakeBroker {
	l.t.Helper()
	l.mu.Lock()
	l.leader = i
	l.raftTerm++
	l.mu.Unlock()
	if err := l.brokers[i].LeaderStart(); err != nil {
		l.t.Fatal(err)
	}
	return l.brokers[i]
}

func (l *fakeLog) stop() {
	for _, b := range l.brokers {
		b.LeaderStop()
	}
}

func (l *fakeLog) partitions(topic string) (int32, bool) {
	n, ok := l.topics.Load(topic)
	if !ok {
		return 0, false
	}
	return n.(int32), true
}

// create makes a topic, anew if it is there, or lets it grow, and tells the coordinators.
func (l *fakeLog) create(topic string, from, to int32) {
	l.madeMu.Lock()
	if l.made == nil {
		l.made, l.next = map[api.TopicPartition]api.PartitionID{}, 1
	}
	for p := from; p < to; p++ {
		l.made[api.TopicPartition{Topic: topic, Partition: p}] = l.next
		l.next++
	}
	l.madeMu.Unlock()
	l.topics.Store(topic, to)
	l.tell()
}

func (l *fakeLog) remove(topic string) {
	l.madeMu.Lock()
	maps.DeleteFunc(l.made, func(tp api.TopicPartition, _ api.PartitionID) bool { return tp.Topic == topic })
	l.madeMu.Unlock()
	l.topics.Delete(topic)
	l.tell()
}

func (l *fakeLog) tell() {
	for _, b := range l.brokers {
		b.TopicsChanged()
	}
}

func (l *fakeLog) identify(tp api.TopicPartition) (id, next api.PartitionID) {
	l.madeMu.Lock()
	defer l.madeMu.Unlock()
	return l.made[tp], l.next
}

// fakePartition is the coordinator partition on one broker.
type fakePartition struct{ b *fakeBroker }

func (fakePartition) Name() string { return "__consumer_offsets/0" }

func (p fakePartition) Term() uint64 {
	b := p.b
	b.log.mu.Lock()
	defer b.log.mu.Unlock()
	if b.log.leader != b.self {
		return 0
	}
	return b.log.raftTerm
}

func (p fakePartition) Propose(ctx context.Context, cmd []byte) (any, error) {
	b, l := p.b, p.b.log
	l.mu.Lock()
	hold, fail := l.hold, l.fail
	l.mu.Unlock()
	if hold != nil {
		select {
		case <-hold:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	time.Sleep(l.delay) // virtual
	err, applied := error(nil), true
	if fail != nil {
		err, applied = fail()
	}
	if !applied {
		return nil, err
	}
	res, applyErr := l.apply(b.self, cmd)
	return res, errors.Join(err, applyErr)
}

func (l *fakeLog) apply(from int, cmd []byte) (any, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.leader != from {
		return nil, errNotLeader
	}
	l.index++
	l.commands++
	if l.sent != nil {
		l.sent(cmd)
	}
	var res any
	if at := l.brokers[from].now(); at.After(l.newest) {
		l.newest = at
	}
	for i, b := range l.brokers {
		r := b.machine.Apply(cmd, l.newest, l.index)
		if i == from {
			res = r
		}
	}
	return res, nil
}

func (l *fakeLog) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.commands
}

func (l *fakeLog) set(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}
