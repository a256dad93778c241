package peers_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/peers"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// frozenBelow is a method that brokers with a smaller ID never answer. The others return their ID and the request.
type frozenBelow api.BrokerID

func (m frozenBelow) Call(ctx context.Context, _ calls.Peers, to raft.ServerAddress, req int) ([]int, error) {
	id, _ := metadata.ParseServerAddress(to)
	if id < api.BrokerID(m) {
		<-ctx.Done()
	}
	return []int{int(id), req}, ctx.Err()
}

func TestFrozenBrokersCostOneTimeoutAndNoAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var brokers []api.BrokerID
		for id := range api.BrokerID(102) {
			brokers = append(brokers, id)
		}
		began := time.Now()
		answers := peers.AskAll(t.Context(), nil, frozenBelow(100), brokers, time.Second, 7)
		if took := time.Since(began); took != time.Second {
			t.Errorf("the calls took %v", took)
		}
		all, err := peers.Join(answers)
		if !slices.Equal(all, []int{100, 7, 101, 7}) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("joined: %v, %v", all, err)
		}
		responses, missing := peers.Split(answers)
		if len(responses) != 2 || !slices.Equal(missing, brokers[:100]) {
			t.Errorf("split: %v, missing %v", responses, missing)
		}
	})
}

func TestEachSelectedBrokerGetsItsRequest(t *testing.T) {
	state := &metadata.State{Brokers: map[api.BrokerID]*metadata.Broker{3: {}, 1: {}, 2: {}}}
	brokers := peers.Select(state, func(id api.BrokerID) bool { return id != 2 })
	request := func(id api.BrokerID) int { return 10 * int(id) }
	all, err := peers.Join(peers.AskEach(t.Context(), nil, frozenBelow(0), brokers, time.Minute, request))
	if err != nil || !slices.Equal(all, []int{1, 10, 3, 30}) {
		t.Errorf("got %v, %v", all, err)
	}
}
