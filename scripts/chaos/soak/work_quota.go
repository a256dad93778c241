package main

import (
	"context"
	"crypto/rand"
	"errors"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/client"
)

func init() { register("quota", quota) }

// throttleHook notes that a broker has throttled a client.
type throttleHook struct{ atomic.Bool }

func (h *throttleHook) OnBrokerThrottle(kgo.BrokerMetadata, time.Duration, bool) { h.Store(true) }

// quota runs a producer that exceeds its quota. It must make progress, and must still be throttled after the last step.
func quota(ctx context.Context, w *workload) error {
	const topic, clientID, bytesPerSecond = "bulk", "greedy", 16 << 10
	if err := w.createTopic(ctx, topic, 1, map[string]string{"retention.bytes": "1048576"}); err != nil {
		return err
	}
	err := eventually(ctx, func(ctx context.Context) error {
		return w.admin.AlterQuota(ctx,
			client.Quota{User: appUser, ClientID: clientID, Limits: map[string]float64{client.ProduceRate: bytesPerSecond}})
	})
	if err != nil {
		return err
	}
	var throttled throttleHook
	k, err := w.kafka(kgo.ClientID(clientID), kgo.WithHooks(&throttled))
	if err != nil {
		return err
	}
	sent, value := w.counter("sent"), make([]byte, bytesPerSecond)
	_, _ = rand.Read(value) // incompressible
	w.loop(100*time.Millisecond, func(int) error {
		err := k.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: value}).FirstErr()
		if err == nil {
			sent.Add(1)
		}
		if !w.draining.Load() {
			throttled.Store(false)
		}
		return err
	})
	w.atEnd(func(context.Context) error {
		if !throttled.Load() {
			return errors.New("the producer is not throttled")
		}
		return nil
	})
	return nil
}
