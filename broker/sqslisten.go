package broker

import (
	"fmt"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/sqs"
	"github.com/flotilla-log/flotilla/broker/metrics"
)

// listenSQS takes the port for clients of Amazon SQS.
func (b *Broker) listenSQS() error {
	if b.cfg.SQSAddr == "" {
		return nil
	}
	ln, err := b.listenOn(nil, b.cfg.SQSAddr)
	if err != nil {
		return fmt.Errorf("listening for SQS clients: %w", err)
	}
	b.sqsLn = b.ending(b.protectLogins(sqs.Listener, ln, "http/1.1"))
	b.closers = append(b.closers, func() { _ = ln.Close() })
	return nil
}

func (b *Broker) serveSQS() {
	if b.sqsLn == nil {
		return
	}
	b.sqs = sqs.New(b.access(metrics.ListenerSQS), sqs.Options{
		Logins: b.loginsOfClients(), OnRequest: b.metrics.Requests(metrics.ListenerSQS), Logger: b.log.Named("sqs"),
		Panics:         b.panics,
		DisksEncrypted: b.cfg.SQSDisksEncrypted, Now: b.cfg.Seams.Now, Gate: b.gate,
	})
	b.wg.Go(func() {
		if err := b.sqs.Serve(b.sqsLn); err != nil {
			b.fail(fmt.Errorf("serving SQS clients: %w", err))
		}
	})
}

// SQSAddr is where SQS clients connect; empty: they cannot.
func (b *Broker) SQSAddr() string {
	if b.sqsLn == nil {
		return ""
	}
	return advertised("", b.cfg.AdvertiseHost, b.sqsLn.Addr())
}
