package pulsar

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

type endingLeader struct {
	shortState
	done chan struct{}
}

func (l *endingLeader) Done() <-chan struct{} { return l.done }

// idleBroker leads one partition, to which nobody writes.
type idleBroker struct {
	api.Broker
	pulsar.Operations
	leader pulsar.Leader
}

func (b idleBroker) ProducePulsar(context.Context, api.TopicPartition) (pulsar.Leader, error) {
	return b.leader, nil
}

func (idleBroker) Metadata([]string) api.Metadata {
	return api.Metadata{Topics: []api.TopicMetadata{{Incarnation: 1, Partitions: []api.PartitionMetadata{{ID: 1}}}}}
}

func (idleBroker) ListOffset(context.Context, api.TopicPartition, api.Position) (api.ListedOffset, error) {
	return api.ListedOffset{Offset: 1}, nil
}

func TestHistoryShrinksWithoutAClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := &endingLeader{shortState{silentMax: 5}, make(chan struct{})}
		earlier := leader.load(t)
		for i := range 100 {
			earlier.producers[strconv.Itoa(i)] = progress{Name: strconv.Itoa(i)}
		}
		if err := earlier.save(t.Context()); err != nil {
			t.Fatal(err)
		}
		s := &listener{Server: server.NewServer(server.Config{}), histories: map[pulsar.Leader]*history{},
			host: server.Host{
				Unchecked:             idleBroker{leader: leader},
				TopicName:             func([16]byte) (string, bool) { return "t", true },
				UnattendedPulsarState: func() []api.TopicPartition { return []api.TopicPartition{{Topic: "t"}} },
			}}
		s.Go(s.relieveHistories)
		defer s.Stop(t.Context())
		expect := func(names int) {
			t.Helper()
			synctest.Wait()
			s.mu.Lock()
			defer s.mu.Unlock()
			if got := len(leader.load(t).producers); got != names {
				t.Errorf("the snapshot has %d producers, want %d", got, names)
			}
		}
		server.Pause(t.Context(), (silentRounds+1)*expiryInterval)
		expect(100)
		server.Pause(t.Context(), expiryInterval)
		expect(5)
		close(leader.done)
		synctest.Wait()
		if len(s.histories) != 0 {
			t.Error("the history outlasts the leadership")
		}
	})
}
