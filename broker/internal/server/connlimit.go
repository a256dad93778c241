package server

import (
	"cmp"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/server/readiness"
)

const (
	// defaultConnections is the limit of each protocol on a broker without a memory limit.
	defaultConnections = 100_000
	// slotWait is how long a full listener waits for a connection to end before it refuses new ones.
	slotWait = 2 * time.Second
	// refusalReported is how long a refusal stays in the cluster's status.
	refusalReported = time.Minute

	raiseMemory = "raise --memory-limit"
)

// connectionLimit returns the limit of a Server, and how an operator raises it.
func (cfg *Config) connectionLimit() (limit int, remedy string) {
	if cfg.MaxConnections > 0 {
		return cfg.MaxConnections, ""
	}
	limit = cmp.Or(cfg.Plan.Connections, defaultConnections)
	if files := cfg.OpenFiles / 4 * 3; files > 0 && files < uint64(limit) {
		return int(files), "raise the limit of open files (ulimit -n)"
	}
	if cfg.Plan.Connections == 0 {
		return limit, "set --memory-limit above 25GiB"
	}
	return limit, raiseMemory
}

// connRefusals records the connections that a Server has refused at its limit or a share of it, or for lack of memory.
type connRefusals struct {
	count            atomic.Int64
	atLimit, atShare atomic.Pointer[connRefusal] // the last of each
}

type connRefusal struct {
	at     time.Time
	limit  string
	remedy string
}

func (r *connRefusals) add(last *atomic.Pointer[connRefusal], limit, remedy string) {
	r.count.Add(1)
	last.Store(&connRefusal{time.Now(), limit, remedy})
}

// refuse resets a new connection, which clients report and retry.
func (cs *Conns) refuse(nc net.Conn, limit int, remedy string) {
	cs.refusals.add(&cs.refusals.atLimit, fmt.Sprintf("its limit of %d", limit), remedy)
	readiness.Reset(socketOf(&Conn{Conn: nc}))
	_ = nc.Close() // the layers above the socket release their slots
}

// Refused counts the connections that were refused at the limit, at a share of it, or for lack of memory.
func (cs *Conns) Refused() int64 { return cs.refusals.count.Load() }

// ConnectionProblem names the limit at which the Server has recently refused a connection. It is empty otherwise.
func (s *Server) ConnectionProblem() string {
	return s.describeRefusal(s.Conns.refusals.atLimit.Load())
}

// ConnectionWarning is ConnectionProblem for the share of a user or tenant, which must not fail a health check.
func (s *Server) ConnectionWarning() string {
	return s.describeRefusal(s.Conns.refusals.atShare.Load())
}

func (s *Server) describeRefusal(last *connRefusal) string {
	if last == nil || time.Since(last.at) >= refusalReported {
		return ""
	}
	return fmt.Sprintf("refused %s connections in the last minute, at %s: close unused connections, "+
		"add brokers, or %s", s.Name, last.limit, last.remedy)
}

// acceptWithinLimit returns the next connection that has got a slot. The connections in the listen queue share one
// slotWait, so none of them waits for much longer.
func (l *limitedListener) acceptWithinLimit() (net.Conn, error) {
	cs := l.conns
	for {
		nc, err := l.acceptWithinMemory()
		if err != nil {
			return nil, err
		}
		select {
		case cs.slots <- struct{}{}:
			l.fullSince.Store(nil)
			return nc, nil
		default:
		}
		cs.warning.Log()
		var expired <-chan time.Time
		if cs.remedy != "" {
			since := cmp.Or(l.fullSince.Load(), new(time.Now()))
			l.fullSince.Store(since)
			expired = time.After(slotWait - time.Since(*since))
		}
		select {
		case cs.slots <- struct{}{}:
			return nc, nil
		case <-expired:
			cs.refuse(nc, cap(cs.slots), cs.remedy)
		case <-l.closed:
			readiness.Reset(socketOf(&Conn{Conn: nc}))
			_ = nc.Close()
			return nil, net.ErrClosed
		}
	}
}
