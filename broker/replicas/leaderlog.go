package replicas

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/partition/transport/election"
)

// leaderLogEvery is the time for which changes of leader are collected before they are logged.
const leaderLogEvery = 5 * time.Second

// leaderLog summarises the leaderships that begin and end on this broker, in one line for each reason. Thousands of
// partitions can change their leaders at once.
type leaderLog struct {
	log  hclog.Logger
	wake chan struct{}

	mu      sync.Mutex
	pending map[leaderChange]*leaderTally
}

// leaderChange is what the changes of one line have in common.
type leaderChange struct {
	message string
	reason  transport.Reason
}

type leaderTally struct {
	count    int
	first    string // the name of a partition
	since    time.Time
	replaced map[string]bool // the IDs of the brokers that led before
}

func newLeaderLog(log hclog.Logger) *leaderLog {
	return &leaderLog{log: log, wake: make(chan struct{}, 1), pending: map[leaderChange]*leaderTally{}}
}

// note counts an EventLeader or an EventNotLeader. The first election of a partition is no change of its leader, and
// neither is the end of a replica that has no reason to give.
func (l *leaderLog) note(name string, e partition.Event) {
	change := leaderChange{message: "this broker no longer leads partitions", reason: e.Reason}
	if e.Type == partition.EventLeader {
		change.message = "this broker has become the leader of partitions"
	}
	if e.Reason == "" || e.Type == partition.EventLeader && e.Term <= election.FirstTerm {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	tally := l.pending[change]
	if tally == nil {
		tally = &leaderTally{first: name, since: time.Now(), replaced: map[string]bool{}}
		l.pending[change] = tally
	}
	tally.count++
	if e.Replaced != "" {
		tally.replaced[string(e.Replaced)] = true
	}
	wake.Up(l.wake)
}

// flush logs what has been noted, in the order in which the reasons first came.
func (l *leaderLog) flush() {
	l.mu.Lock()
	pending := l.pending
	l.pending = map[leaderChange]*leaderTally{}
	l.mu.Unlock()
	older := func(a, b leaderChange) int { return pending[a].since.Compare(pending[b].since) }
	for _, change := range slices.SortedFunc(maps.Keys(pending), older) {
		tally := pending[change]
		args := []any{"partitions", tally.count, "first", tally.first, "reason", string(change.reason)}
		if len(tally.replaced) > 0 {
			args = append(args, "previous_leaders", strings.Join(slices.Sorted(maps.Keys(tally.replaced)), ","))
		}
		l.log.Info(change.message, args...)
	}
}

// logLeaders runs until the broker stops.
func (m *Manager) logLeaders() {
	for {
		select {
		case <-m.leaderLog.wake:
		case <-m.ctx.Done():
			return
		}
		_ = m.sleep(leaderLogEvery) // a broker that stops logs at once
		m.leaderLog.flush()
	}
}
