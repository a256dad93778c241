package calls

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// Contained returns Peers whose handlers fail the call when they panic. Brokers forward requests of clients to one
// another, so these handlers see the same input as those of the listeners.
func Contained(p Peers, r *panics.Reporter) Peers { return contained{p, r} }

type contained struct {
	Peers
	panics *panics.Reporter
}

func (c contained) Handle(m transport.Method, h transport.Handler) {
	if h == nil {
		c.Peers.Handle(m, nil)
		return
	}
	subject := peercall.Name(m)
	c.Peers.Handle(m, func(ctx context.Context, from raft.ServerAddress, payload []byte) (out []byte, err error) {
		if caught := c.panics.Run(panics.Peer, subject, func() { out, err = h(ctx, from, payload) }); caught != nil {
			return nil, caught
		}
		return out, err
	})
}
