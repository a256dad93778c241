package transport

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// RaftLogger returns what the group's raft is to log to. What raft cannot do once the group is closed is a detail.
func (g *Group) RaftLogger(l hclog.Logger) hclog.Logger {
	return &raftLogger{Logger: l, limit: &logLimit{closed: g.closed}}
}

// RaftLogger returns a logger for raft's code that belongs to no group.
//
// Raft cannot tell a peer that was stopped in order from one that ought to answer, and calls an error whatever keeps a
// call from being answered. Here that is known: the errors of this package say why there was no answer. Where a broker
// is away, or a replica is not open yet or no longer, those who decided so have logged it, and raft's line is a detail;
// and so is what raft informs and warns of, which is elections. Of all other errors one in raftLogEvery passes, as a
// warning: raft tries again, and what cannot go on says so itself.
func RaftLogger(l hclog.Logger) hclog.Logger {
	return &raftLogger{Logger: l, limit: &logLimit{}}
}

type raftLogger struct {
	hclog.Logger
	limit *logLimit
}

// expected are the reasons for unanswered calls that others have logged, or will if they last (peer.complain), and
// those that raft's next attempt is the answer to.
var expected = []error{ErrUnreachable, ErrConnLost, ErrUnknownGroup, ErrWrongServer, ErrGroupClosed, ErrClosed,
	ErrOvertaken, ErrBusy, errReplaced, errLeft, errIdle, raft.ErrLeadershipTransferInProgress,
	raft.ErrNothingNewToSnapshot}

// newerTerm is how raft says, as an error, that a leader has heard of its successor.
const newerTerm = "peer has newer term, stopping replication"

// snapshotLater begins raft's error for a snapshot that has to wait for a change of members. It tries again by itself.
const snapshotLater = "cannot take snapshot now"

// getFailed with raft.ErrLogNotFound is how a leader finds that a follower needs entries from before the start of its
// log. The leader then sends a snapshot. Where raft cannot do without the entry, it panics with the same error.
const getFailed = "failed to get log"

func isExpected(msg string, args []any) bool {
	if msg == newerTerm || msg == getFailed && slices.Contains(args, any(raft.ErrLogNotFound)) {
		return true
	}
	for _, a := range args {
		err, ok := a.(error)
		if ok && strings.HasPrefix(err.Error(), snapshotLater) {
			return true
		}
		for _, e := range expected {
			if ok && errors.Is(err, e) {
				return true
			}
		}
	}
	return false
}

func (l *raftLogger) Info(msg string, args ...any) { l.Logger.Debug(msg, args...) }
func (l *raftLogger) Warn(msg string, args ...any) { l.Logger.Debug(msg, args...) }

func (l *raftLogger) Error(msg string, args ...any) {
	if !isExpected(msg, args) && l.limit.allow(time.Now()) {
		l.Logger.Warn(msg, args...)
		return
	}
	l.Logger.Debug(msg, args...)
}

// Log is for callers that give the level as a value.
func (l *raftLogger) Log(level hclog.Level, msg string, args ...any) {
	switch level {
	case hclog.Info, hclog.Warn:
		l.Logger.Debug(msg, args...)
	case hclog.Error:
		l.Error(msg, args...)
	default:
		l.Logger.Log(level, msg, args...)
	}
}

func (l *raftLogger) With(args ...any) hclog.Logger {
	return &raftLogger{Logger: l.Logger.With(args...), limit: l.limit}
}

func (l *raftLogger) Named(name string) hclog.Logger {
	return &raftLogger{Logger: l.Logger.Named(name), limit: l.limit}
}

func (l *raftLogger) ResetNamed(name string) hclog.Logger {
	return &raftLogger{Logger: l.Logger.ResetNamed(name), limit: l.limit}
}

// raftLogEvery is the least time between two errors of a group's raft that are logged.
const raftLogEvery = 10 * time.Second

// logLimit lets one message in raftLogEvery pass, and none after closed.
type logLimit struct {
	closed <-chan struct{}
	mu     sync.Mutex
	next   time.Time
}

func (l *logLimit) allow(now time.Time) bool {
	select {
	case <-l.closed:
		return false
	default:
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Before(l.next) {
		return false
	}
	l.next = now.Add(raftLogEvery)
	return true
}
