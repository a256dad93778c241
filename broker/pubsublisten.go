package broker

import (
	"fmt"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/pubsub"
	"github.com/flotilla-log/flotilla/broker/metrics"
)

// listenPubSub takes the port for clients of Google Pub/Sub.
func (b *Broker) listenPubSub() error {
	if b.cfg.PubSubAddr == "" {
		return nil
	}
	ln, err := b.listenOn(nil, b.cfg.PubSubAddr)
	if err != nil {
		return fmt.Errorf("listening for Pub/Sub clients: %w", err)
	}
	b.pubsubLn = b.ending(b.protectLogins(pubsub.Listener, ln, "h2"))
	b.closers = append(b.closers, func() { _ = ln.Close() })
	return nil
}

func (b *Broker) servePubSub() {
	if b.pubsubLn == nil {
		return
	}
	b.pubsub = pubsub.New(b.access(metrics.ListenerPubSub), pubsub.Options{
		Broker: b, Logins: b.loginsOfClients(), OnRequest: b.metrics.Requests(metrics.ListenerPubSub),
		Gate: b.gate, Now: b.cfg.Seams.Now, Believed: b.believedNow, Logger: b.log.Named("pubsub"), Panics: b.panics,
	})
	b.wg.Go(func() {
		if err := b.pubsub.Serve(b.pubsubLn); err != nil {
			b.fail(fmt.Errorf("serving Pub/Sub clients: %w", err))
		}
	})
}

// believedNow is the wall clock, unless that has just jumped ahead. Until the clocks have been compared it is 1970, so
// that nothing is old.
func (b *Broker) believedNow() time.Time {
	if !b.gate.IsOpen() {
		return time.UnixMilli(0)
	}
	now, _ := b.guard.Believe(b.cfg.Seams.Now(), time.Now())
	return now
}

// PubSubAddr is where Pub/Sub clients connect; empty: they cannot.
func (b *Broker) PubSubAddr() string {
	if b.pubsubLn == nil {
		return ""
	}
	return advertised("", b.cfg.AdvertiseHost, b.pubsubLn.Addr())
}
