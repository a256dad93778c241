package transport

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// warnings is a log of warnings and errors.
type warnings struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (w *warnings) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.buf.Write(p)
}

func (w *warnings) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.buf.String()
}

func (w *warnings) logger() hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Level: hclog.Warn, Output: w})
}

// What keeps raft's calls from being answered every day is no warning; what nobody else tells of is one, but not again
// and again.
func TestRaftLogger(t *testing.T) {
	var w warnings
	f := newFleet(t)
	g := f.group(f.start("1"), 7, GroupOptions{ServerID: "a"})
	log := g.RaftLogger(w.logger()).Named("raft").With("x", 1)
	log.Warn("rejecting vote request since we have a leader")
	log.Log(hclog.Info, "entering follower state")
	log.Error(newerTerm, "peer", "2")
	log.Error(getFailed, "index", 1, "error", raft.ErrLogNotFound)
	log.Error("failed to take snapshot", "error", errors.New(
		"cannot take snapshot now, wait until the configuration entry at 457 has been applied (have applied 456)"))
	log.Error("failed to take snapshot", "error", raft.ErrNothingNewToSnapshot)
	for _, err := range []error{ErrUnreachable, ErrUnknownGroup, ErrWrongServer, ErrConnLost} {
		log.Error("failed to appendEntries to", "peer", "2", "error", fmt.Errorf("raft group 7: %w", err))
	}
	if s := w.String(); s != "" {
		t.Errorf("logged: %s", s)
	}
	log.Error("failed to commit logs", "error", errors.New("input/output error"))
	log.Log(hclog.Error, "failed to commit logs", "error", errors.New("input/output error"))
	if s := w.String(); strings.Count(s, "\n") != 1 || !strings.Contains(s, "[WARN]  raft: failed to commit logs: x=1") {
		t.Errorf("logged: %q", s)
	}
	log = g.RaftLogger(w.logger())
	if err := g.Close(); err != nil {
		t.Fatal(err)
	}
	log.Error("failed to persist vote", "error", errors.New("stable store is closed"))
	if s := w.String(); strings.Count(s, "\n") != 1 {
		t.Errorf("logged by a group that is closed: %q", s)
	}
}

// A broker that should be there and cannot be reached is told of, once; one that has stopped is not.
func TestOutOfReach(t *testing.T) {
	var w warnings
	f := newFleet(t)
	f.addrs["2"], f.addrs["3"] = "127.0.0.1:1", "127.0.0.1:1" // nobody listens there
	var self atomic.Pointer[Transport]
	tr := f.start("1", func(c *Config) {
		c.Logger, c.ComplainAfter = w.logger(), 100*time.Millisecond
		c.Alive = func(peer raft.ServerAddress) bool {
			if tr := self.Load(); tr != nil {
				tr.Hears(peer) // as a broker does
			}
			return peer == "2"
		}
	})
	self.Store(tr)
	fail := func(peer raft.ServerAddress) {
		t.Helper()
		tr.forgive(peer)
		if _, err := tr.connTo(peer, purposeControl, nil); !errors.Is(err, ErrUnreachable) {
			t.Fatal(err)
		}
	}
	for _, peer := range []raft.ServerAddress{"2", "3"} {
		fail(peer)
		if s := w.String(); s != "" {
			t.Errorf("at once: %s", s)
		}
	}
	eventually(t, "it is told", func() bool {
		fail("3")
		fail("2")
		return w.String() != ""
	})
	fail("2")
	if s := w.String(); strings.Count(s, "\n") != 1 || !strings.Contains(s, "broker=2") {
		t.Errorf("logged: %q", s)
	}
}

// Whoever knocks and says nothing, or looks for another broker, is no warning; a stranger is.
func TestRefusedConnections(t *testing.T) {
	var w warnings
	f := newFleet(t)
	tr := f.start("1", func(c *Config) { c.Logger = w.logger() })
	other := f.start("2")
	f.mu.Lock()
	addr := f.addrs["1"]
	f.addrs["3"] = addr // as it was before broker 3 went
	f.mu.Unlock()
	if _, err := other.connTo("3", purposeControl, nil); !errors.Is(err, ErrRefused) {
		t.Errorf("looking for broker 3: %v", err)
	}
	for _, says := range []string{"", "GET / HTTP/1.1\r\n\r\n"} {
		nc, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := nc.Write([]byte(says)); err != nil {
			t.Fatal(err)
		}
		if err := nc.(*net.TCPConn).CloseWrite(); err != nil {
			t.Fatal(err)
		}
		_, _ = io.Copy(io.Discard, nc) // until it was refused
		_ = nc.Close()
	}
	if err := tr.Close(); err != nil { // it waits for those who serve connections
		t.Fatal(err)
	}
	if s := w.String(); strings.Count(s, "\n") != 1 || !strings.Contains(s, "not a Flotilla peer") {
		t.Errorf("logged: %q", s)
	}
}
