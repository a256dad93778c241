package main

import (
	"context"
	"errors"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// No broker takes part, so none could prevent this error. Remove its rule when franz-go goes on to the third address.
func TestFranzGoStopsLookingForItsCoordinator(t *testing.T) {
	var dials atomic.Int32
	refuse := func(context.Context, string, string) (net.Conn, error) {
		dials.Add(1)
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	}
	k, err := kgo.NewClient(kgo.SeedBrokers("127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"), kgo.Dialer(refuse),
		kgo.DisableClientMetrics())
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	_, err = k.Request(t.Context(), &kmsg.HeartbeatRequest{Group: "g"})
	if !errors.Is(err, syscall.ECONNREFUSED) || dials.Load() != 2 {
		t.Fatalf("the heartbeat ended with %v after %d dials, want a refusal after 2", err, dials.Load())
	}
	lose := func(w *workload) {
		w.outages.begin(0)()
		w.note(&kgo.ErrGroupSession{Err: err})
	}
	if err := checkEvent(t, "kafka-franz-go-slow", "rolling-restart", lose); err != nil {
		t.Errorf("no rule covers the error while a broker stops: %v", err)
	}
	if checkEvent(t, "kafka-franz-go-slow", "deployment", lose) == nil {
		t.Error("a rule covers the error while all brokers run")
	}
}
