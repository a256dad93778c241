package pubsub

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/delivery"
)

// By default a gRPC client resets a stream on which it gets a response over 4 MiB, and loses the responses behind it.
// Three rules keep such a message from blocking others: it travels alone, a stream pauses after its first one, and it
// waits for its deadline when the stream closes.
const (
	// largeBytes of data and key leave room for attributes below 4 MiB.
	largeBytes = 3 << 20
	// largePause bounds the pause. Google's clients end it sooner, because they set a deadline on receipt.
	largePause = 5 * time.Second
	largePoll  = 50 * time.Millisecond
)

func isLarge(m delivery.Unsettled) bool { return m.Bytes() > largeBytes }

// awaitLarge waits until the client has responded to the first large message of the stream, if ackID names it.
func (p *pullStream) awaitLarge(ctx context.Context, window *delivery.Window[ackKey], ackID string) {
	if p.sentLarge {
		return
	}
	m := window.Get(ackKey{p.tenant, p.src.Subscription, ackID})
	if p.sentLarge = isLarge(m); !p.sentLarge {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, largePause)
	defer cancel()
	for left := []delivery.Unsettled{m}; len(left) > 0 && server.Pause(ctx, largePoll); {
		left = delivery.Unanswered(ctx, p.b, p.src.QueueRef, left)
	}
}
