package relay

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/calls/callstest"
	"github.com/flotilla-log/flotilla/partition/transport"
)

type node struct {
	name     raft.ServerAddress
	all      map[raft.ServerAddress]*node
	handlers map[transport.Method]transport.Handler
	failures map[raft.ServerAddress]error
	relayed  *Peers
}

func (n *node) Handle(m transport.Method, h transport.Handler) { n.handlers[m] = h }

func (n *node) Call(ctx context.Context, to raft.ServerAddress, m transport.Method, payload []byte) ([]byte, error) {
	if err := n.failures[to]; err != nil {
		return nil, err
	}
	return n.all[to].handlers[m](ctx, n.name, payload)
}

// triangle has no link from a to b. All nodes choose c as the third, so a second relay would never end.
func triangle() map[raft.ServerAddress]*node {
	all := map[raft.ServerAddress]*node{}
	for _, name := range []raft.ServerAddress{"a", "b", "c"} {
		n := &node{name: name, all: all, handlers: map[transport.Method]transport.Handler{},
			failures: map[raft.ServerAddress]error{}}
		n.relayed = New(n, func(raft.ServerAddress) raft.ServerAddress { return "c" })
		all[name] = n
	}
	all["a"].failures["b"] = transport.ErrUnreachable
	return all
}

func TestRelayedCallIsLikeADirectOne(t *testing.T) {
	all := triangle()
	handler := func(_ context.Context, from raft.ServerAddress, payload []byte) ([]byte, error) {
		if len(payload) == 0 {
			return nil, &transport.RemoteError{Code: 7, Text: "empty"}
		}
		return fmt.Appendf(nil, "%s from %s", payload, from), nil
	}
	all["b"].relayed.Handle(1, handler)
	all["b"].Handle(2, handler)
	a := all["a"].relayed
	answer, err := a.Call(t.Context(), "b", 1, []byte("hello"))
	if err != nil || string(answer) != "hello from a" {
		t.Errorf("the answer is %q, %v", answer, err)
	}
	_, err = a.Call(t.Context(), "b", 1, nil)
	if remote, ok := errors.AsType[*transport.RemoteError](err); !ok || remote.Code != 7 || remote.Text != "empty" {
		t.Errorf("the handler's error is %#v", err)
	}
	_, err = a.Call(t.Context(), "b", 2, []byte("hello"))
	if !errors.Is(err, transport.ErrNoHandler) {
		t.Errorf("a method for direct calls: %v", err)
	}
}

func TestFailureOnTheWaySaysWhetherTheCallMayHaveRun(t *testing.T) {
	refused := fmt.Errorf("%w: %w", transport.ErrUnreachable, syscall.ECONNREFUSED)
	for cause, want := range map[error]error{
		refused: transport.ErrUnreachable, transport.ErrBusy: transport.ErrUnreachable,
		transport.ErrNoHandler: transport.ErrUnreachable, transport.ErrConnLost: transport.ErrConnLost,
		transport.ErrClosed: transport.ErrConnLost, context.DeadlineExceeded: transport.ErrConnLost,
		transport.ErrTooLarge: transport.ErrTooLarge,
	} {
		for from, to := range map[raft.ServerAddress]raft.ServerAddress{"a": "c", "c": "b"} {
			all := triangle()
			all[from].failures[to] = cause
			_, err := all["a"].relayed.Call(t.Context(), "b", 1, nil)
			if !errors.Is(err, want) || errors.Is(err, syscall.ECONNREFUSED) {
				t.Errorf("%v between %s and %s: got %v, want %v", cause, from, to, err, want)
			}
		}
	}
}

func TestMethodCarriesAllFields(t *testing.T) { callstest.Carry(t, methodRelay) }

func FuzzRelay(f *testing.F) {
	callstest.Fuzz(f, callstest.TargetOf(methodRelay))
}
