package kafka

import (
	"context"
	"fmt"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// slowCommits is a server whose commit of offset 1 waits for proceed.
type slowCommits struct {
	*Server
	fake    *fakeBroker
	addr    string
	storing chan struct{}
	proceed func()
	stored  atomic.Int64
}

func newSlowCommits(t *testing.T) *slowCommits {
	proceed := make(chan struct{})
	s := &slowCommits{fake: newFake(), storing: make(chan struct{}), proceed: sync.OnceFunc(func() { close(proceed) })}
	s.fake.commit = func(offsets []api.OffsetCommit) error {
		s.stored.Store(int64(offsets[0].Offset))
		if offsets[0].Offset == 1 {
			close(s.storing)
			<-proceed
		}
		return nil
	}
	s.Server, s.addr = serve(t, s.fake, Options{})
	t.Cleanup(s.proceed)
	return s
}

// stall returns a connection on which the offsets 2 and 3 wait.
func (s *slowCommits) stall(t *testing.T) *wire {
	w := dial(t, s.addr)
	w.send(commitOf(1, 0, 1, ""), 1)
	<-s.storing
	w.send(commitOf(1, 0, 2, ""), 2)
	w.send(commitOf(1, 0, 3, ""), 3)
	eventually(t, func() bool { return queuedCommits(s.Server) == 2 })
	return w
}

// expect closes the connections, and checks the offset that remains.
func (s *slowCommits) expect(t *testing.T, want int64, wires ...*wire) {
	t.Helper()
	for _, w := range wires {
		_ = w.conn.Close()
	}
	eventually(t, func() bool { return len(s.Clients()) == 0 })
	if got := s.stored.Load(); got != want || len(s.committers.sources) > 0 {
		t.Errorf("the offset is %d, want %d; %d committers remain", got, want, len(s.committers.sources))
	}
}

func (s *slowCommits) awaitHangUp(t *testing.T) {
	eventually(t, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		for c := range s.conns {
			if c.hungUp(false) {
				return true
			}
		}
		return false
	})
}

func (w *wire) commit(req *kmsg.OffsetCommitRequest) {
	w.t.Helper()
	w.send(req, 0)
	if code := w.receive(req, 0).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode; code != errNone {
		w.t.Fatalf("the commit has code %d", code)
	}
}

// sendUnread sends commits behind a request that stops the reading.
func (w *wire) sendUnread(first kmsg.Request) {
	if runtime.GOOS != "linux" {
		w.t.Skip("only Linux shows a hang-up behind unread input")
	}
	w.send(first, 4)
	for offset := range int64(3) {
		w.send(commitOf(1, 0, 5+offset, ""), 5)
	}
}

func TestWaitingCommitsDoNotReplaceALaterOne(t *testing.T) {
	for name, test := range map[string]struct{ closed, unread, used bool }{
		"closed":                    {closed: true},
		"given up":                  {},
		"closed behind a heartbeat": {closed: true, unread: true},
		"a used connection":         {closed: true, unread: true, used: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSlowCommits(t)
			next := dial(t, s.addr)
			if test.used {
				next.commit(commitOf(1, 0, 0, ""))
			}
			old := s.stall(t)
			if test.unread {
				old.sendUnread(&kmsg.HeartbeatRequest{Group: "g"})
			}
			if test.closed { // the answers can still be written, as on a network with latency
				_ = old.conn.(*net.TCPConn).CloseWrite()
				s.awaitHangUp(t)
			}
			time.AfterFunc(50*time.Millisecond, s.proceed) // the next commit has this time to overtake
			next.commit(commitOf(1, 0, 50, ""))
			s.expect(t, 50, old, next)
		})
	}
}

func TestFirstCommitOfAFailedConnectionDoesNotReplaceALaterOne(t *testing.T) {
	s := newSlowCommits(t)
	joining := make(chan struct{})
	held, release := context.WithCancel(t.Context())
	defer release()
	s.fake.mu.Lock()
	s.fake.join = func(context.Context, api.JoinRequest) (api.JoinResult, error) {
		close(joining)
		<-held.Done()
		return api.JoinResult{}, nil
	}
	s.fake.mu.Unlock()
	old, next := dial(t, s.addr), dial(t, s.addr)
	old.sendUnread(&kmsg.JoinGroupRequest{Group: "g"})
	<-joining
	_ = old.conn.(*net.TCPConn).SetLinger(0)
	_ = old.conn.Close()
	s.awaitHangUp(t)
	next.commit(commitOf(1, 0, 50, ""))
	release()
	s.expect(t, 50, next)
}

func TestLastCommitOfAClosedConnectionIsStored(t *testing.T) {
	s := newSlowCommits(t)
	w := s.stall(t)
	_ = w.conn.(*net.TCPConn).SetLinger(0) // no answer can be written
	_ = w.conn.Close()
	s.awaitHangUp(t)
	s.proceed()
	s.expect(t, 3)
}

func TestCommitsDoNotWaitForOtherMembers(t *testing.T) {
	s := newSlowCommits(t)
	_ = s.stall(t).conn.Close()
	s.awaitHangUp(t)
	w := dial(t, s.addr)
	for i := range 2 * committersMax {
		req := commitOf(1, 1, 50, "")
		req.MemberID = fmt.Sprint(i)
		w.commit(req)
	}
	s.committers.mu.Lock()
	defer s.committers.mu.Unlock()
	if n := len(s.committers.sources); n != committersMax+1 {
		t.Errorf("%d committers are listed", n)
	}
}

func TestCommitBehindAWaitingRequestOfAClosedConnection(t *testing.T) {
	for name, test := range map[string]struct {
		change func(later *kmsg.OffsetCommitRequest)
		want   int64
	}{
		"is superseded":               {func(*kmsg.OffsetCommitRequest) {}, 50},
		"stays beside another member": {func(r *kmsg.OffsetCommitRequest) { r.MemberID = "other" }, 7},
		"stays beside another partition": {func(r *kmsg.OffsetCommitRequest) {
			r.Topics[0].Partitions[0].Partition++
		}, 7},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSlowCommits(t)
			joining := make(chan struct{})
			held, release := context.WithCancel(t.Context())
			defer release()
			s.fake.mu.Lock()
			s.fake.join = func(ctx context.Context, _ api.JoinRequest) (api.JoinResult, error) {
				close(joining)
				select {
				case <-held.Done():
				case <-ctx.Done():
					t.Error("the commit has waited until the closed connection was ended")
				}
				return api.JoinResult{}, nil
			}
			s.fake.mu.Unlock()
			old, next := dial(t, s.addr), dial(t, s.addr)
			old.commit(commitOf(1, 0, 0, ""))
			old.sendUnread(&kmsg.JoinGroupRequest{Group: "g"})
			<-joining
			_ = old.conn.(*net.TCPConn).CloseWrite()
			s.awaitHangUp(t)
			later := commitOf(1, 0, 50, "")
			test.change(later)
			next.commit(later)
			release()
			eventually(t, func() bool { return len(s.Clients()) == 1 })
			s.expect(t, test.want, old, next)
		})
	}
}

func TestSupersededCommitKeepsItsOtherPartitions(t *testing.T) {
	var closed commitSource
	closed.supersede(commitOf(1, 0, 50, ""))
	both := commitOf(1, 0, 7, "")
	topic := &both.Topics[0]
	topic.Partitions = append(topic.Partitions, commitOf(1, 1, 8, "").Topics[0].Partitions...)
	allowed := closed.begin(both, make(chan struct{}))
	if !allowed || len(topic.Partitions) != 1 || topic.Partitions[0].Offset != 8 {
		t.Errorf("allowed: %v, with %+v; want only partition 1", allowed, topic.Partitions)
	}
}
