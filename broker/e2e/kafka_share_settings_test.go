package e2e

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

func TestShareTimeoutsAreDescribedAsTheyApply(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	const group, key = kmsg.ConfigResourceTypeGroupConfig, "share.session.timeout.ms"
	for _, step := range []struct{ key, value, want string }{
		{"consumer.session.timeout.ms", "7000", "7000"}, {key, "8000", "8000"},
		{"consumer.session.timeout.ms", "9000", "8000"},
	} {
		if code := alterConfig(c, 1, group, "g", step.key, step.value, false); code != 0 {
			t.Fatalf("%s=%s: error %d", step.key, step.value, code)
		}
		if s, err := describeConfig(c, 1, group, "g", key); err != nil || *s.Value != step.want {
			t.Errorf("after %s=%s: %+v, %v", step.key, step.value, s, err)
		}
	}
}

// attemptCounter is a memlimit.Gate that is always open.
type attemptCounter struct{ attempts int }

func (a *attemptCounter) Enter(context.Context, time.Duration) bool {
	a.attempts++
	return true
}

func (*attemptCounter) Leave(int64) {}

func TestShareFetchWaitsAtTheLockLimit(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("jobs", 1, 1)
	b, tp := c.Broker(1), api.TopicPartition{Topic: "jobs"}
	if err := b.AlterGroup(t.Context(), api.AlterGroupRequest{Group: "g", Set: map[string]string{
		"share.partition.max.record.locks": "100", "share.auto.offset.reset": "earliest",
		"share.record.lock.duration.ms": "600000"}}); err != nil {
		t.Fatal(err)
	}
	_, err := b.AppendAnywhere(t.Context(), api.AppendRequest{TopicPartition: tp, Batch: recordtest.Batch(150, 1)})
	if err != nil {
		t.Fatal(err)
	}
	req := api.SharedRequest{Group: "g", Partitions: []api.TopicPartition{tp}, Max: 150, MaxBytes: 1 << 20}
	locked := 0
	c.Eventually("all locks are taken", func() error {
		got, err := b.ReceiveShared(t.Context(), req)
		for _, p := range got.Partitions {
			locked += len(p.Messages)
		}
		if locked != 100 {
			return fmt.Errorf("%d records are locked: %w", locked, err)
		}
		return nil
	})
	var gate attemptCounter
	req.Wait = 300 * time.Millisecond
	got, err := b.ReceiveShared(memlimit.WithGate(t.Context(), &gate), req)
	if err != nil || len(got.Partitions) > 0 || gate.attempts < 1 || gate.attempts > 10 {
		t.Errorf("%+v, %v after %d attempts", got, err, gate.attempts)
	}
}
