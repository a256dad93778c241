package charges

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/dispatch"
)

// The leader's own pools stay almost empty, so only the follower's reports can throttle it.
func TestLeaderHeedsTheMemoryOfAFollower(t *testing.T) {
	c := brokertest.Start(t, brokertest.Options{Brokers: 3, Tune: func(cfg *broker.Config) {
		cfg.Memory.LimitBytes = 1 << 30
		cfg.MetricsAddr = "127.0.0.1:0"
	}})
	f := &fixture{T: t}
	c.CreateTopic("t", 1, 3)
	c.AwaitPreferred("t")
	follower, tp := c.Leader("t", 0)%3+1, api.TopicPartition{Topic: "t"}
	c.Stop(follower)
	c.Restart(follower, func(cfg *broker.Config) { cfg.Memory.LimitBytes = 4 << 20 }) // for 1,170 producers
	c.AwaitPreferred("t")
	c.Produce("t", 0, "the leader serves")
	leader := c.Broker(c.Leader("t", 0))

	next := int64(1 << 50)
	newProducer := func() error {
		next++
		return errorOf(leader.Append(t.Context(), api.AppendRequest{TopicPartition: tp, Batch: firstBatch(next), User: "u"}))
	}
	newSubscription := func() error {
		next++
		return errorOf(leader.ReceiveMessages(t.Context(), api.ReceiveRequest{Max: 1, MaxBytes: 1 << 20, Lock: time.Hour,
			QueueRef: api.QueueRef{Queue: "t", Subscription: fmt.Sprint(next)}}))
	}
	awaitRefusal := func(want api.Code, attempts int, add func() error) {
		c.Eventually("a refusal", func() (err error) {
			for i := 0; i < attempts && err == nil; i++ {
				err = add()
			}
			if api.CodeOf(err) == want {
				return nil
			}
			return errors.Join(fmt.Errorf("no %v yet", want), err)
		})
	}
	awaitRefusal(api.CodeThrottled, 1200, newProducer)

	term, err := leader.ProducePulsar(t.Context(), tp)
	f.must(err)
	f.must(term.SaveProducerState(t.Context(), make([]byte, 200<<10)))
	awaitRefusal(api.CodePolicyViolation, 1, newSubscription)
	awaitLevel := func(b *broker.Broker, source string, level int) {
		want := fmt.Sprintf(`flotilla_memory_pressure_level{pool="subscription_state",source=%q} %d`, source, level)
		c.Eventually(want, func() error {
			if !strings.Contains(metricsOf(t, b), want) {
				return errors.New("the metrics differ")
			}
			return nil
		})
	}
	awaitLevel(c.Broker(follower), "local", 4)
	awaitLevel(leader, "peer", 4)
	awaitLevel(leader, "local", 0)
	err = leader.SeekQueue(t.Context(), api.QueueRef{Queue: "t", Subscription: "new"},
		api.QueuePosition{Kind: api.PositionEarliest})
	if api.CodeOf(err) != api.CodePolicyViolation {
		t.Errorf("a seek that begins a subscription: %v", err)
	}
	service, _ := ops.Find[*dispatch.Service](leader)
	if got := service.UnattendedState(); !slices.Equal(got, []api.TopicPartition{tp}) {
		t.Errorf("the partitions with unattended Pulsar state are %v", got)
	}

	c.Crash(follower)
	c.Eventually("a new producer without the follower", newProducer)
	c.Eventually("a new subscription without the follower", newSubscription)
	awaitLevel(leader, "peer", 0)
	if got := service.UnattendedState(); got != nil {
		t.Errorf("without pressure, the partitions with unattended Pulsar state are %v", got)
	}
}
