package kafka

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// slowTopics is a broker that holds deletions of topics back until release is closed. ended gets the error of each.
type slowTopics struct {
	*fakeBroker
	begun   sync.WaitGroup
	release chan struct{}
	ended   chan error
}

func (s *slowTopics) DeleteTopic(ctx context.Context, _ api.DeleteTopicRequest) error {
	s.begun.Done()
	select {
	case <-s.release:
	case <-ctx.Done():
	}
	s.ended <- ctx.Err()
	return ctx.Err()
}

func deleteTopics(ms int32, names ...string) *kmsg.DeleteTopicsRequest {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.Version, req.TimeoutMillis, req.TopicNames = 5, ms, names
	return req
}

// The topics of one request are deleted at the same time: here none ends before all have begun.
func TestTopicsChangeTogether(t *testing.T) {
	names := make([]string, 100)
	for i := range names {
		names[i] = string(rune('a'+i%26)) + string(rune('a'+i/26))
	}
	b := &slowTopics{fakeBroker: newFake(), release: make(chan struct{}), ended: make(chan error, len(names))}
	b.begun.Add(len(names))
	_, addr := serve(t, b, Options{})
	go func() {
		b.begun.Wait()
		close(b.release)
	}()
	resp := ask[*kmsg.DeleteTopicsResponse](dial(t, addr), deleteTopics(60_000, names...))
	for i, r := range resp.Topics {
		if r.ErrorCode != errNone || *r.Topic != names[i] {
			t.Errorf("%s: %+v", names[i], r)
		}
	}
}

// When the time of a request is up the client is told so, and the change goes on.
func TestChangesOutlastTheRequest(t *testing.T) {
	for _, ms := range []int32{0, 10} {
		b := &slowTopics{fakeBroker: newFake(), release: make(chan struct{}), ended: make(chan error, 1)}
		b.begun.Add(1)
		_, addr := serve(t, b, Options{})
		resp := ask[*kmsg.DeleteTopicsResponse](dial(t, addr), deleteTopics(ms, "slow"))
		if r := resp.Topics[0]; r.ErrorCode != errRequestTimedOut || r.ErrorMessage == nil || *r.Topic != "slow" {
			t.Errorf("after %d ms: %+v", ms, r)
		}
		close(b.release)
		if err := <-b.ended; err != nil {
			t.Errorf("the deletion was ended with the request: %v", err)
		}
	}
}

// If partitions of a new topic have no leader after the wait, the client gets an error. It says what is there, and why
// it cannot be used.
func TestLeaderlessTopicsAreTold(t *testing.T) {
	d := api.TopicDescription{Name: "t", Partitions: []api.PartitionDescription{
		{Partition: 0, Leader: 1}, {Partition: 1, Leader: api.NoBroker, Problem: "no room"},
		{Partition: 2, Leader: api.NoBroker}, // is being elected
	}}
	err := errLeaderless(&d)
	if codeOf(err, admin) != errRequestTimedOut ||
		err.Error() != `topic "t" exists, but 1 of its 3 partitions have no leader (partition 1: no room)` {
		t.Errorf("%v", err)
	}
	d.Partitions[1].Problem = ""
	if err := errLeaderless(&d); err != nil {
		t.Errorf("leaders are being elected: %v", err)
	}
}

// slowElections is a broker that adds the partitions of the topic "new" at once, and then waits for their leaders until
// elected is closed.
type slowElections struct {
	*fakeBroker
	partitions atomic.Int32
	elected    chan struct{}
}

func (s *slowElections) Metadata(names []string) api.Metadata {
	m := s.fakeBroker.Metadata(names)
	m.Topics = []api.TopicMetadata{{Name: "new", Partitions: make([]api.PartitionMetadata, s.partitions.Load())}}
	return m
}

func (s *slowElections) CreateTopic(ctx context.Context, req api.CreateTopicRequest) (api.TopicDescription, error) {
	return s.CreatePartitions(ctx, api.CreatePartitionsRequest{Total: req.Partitions})
}

func (s *slowElections) CreatePartitions(
	_ context.Context, req api.CreatePartitionsRequest,
) (api.TopicDescription, error) {
	s.partitions.Store(req.Total)
	<-s.elected
	return api.TopicDescription{}, nil
}

// A request succeeds if only elections outlast it. It does not if the partitions were there before.
func TestElectionsOutlastTheRequest(t *testing.T) {
	b := &slowElections{fakeBroker: newFake(), elected: make(chan struct{})}
	defer close(b.elected)
	_, addr := serve(t, b, Options{})
	w := dial(t, addr)
	create := &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 500,
		Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "new", NumPartitions: 2, ReplicationFactor: 1}}}
	if r := ask[*kmsg.CreateTopicsResponse](w, create).Topics[0]; r.ErrorCode != errNone || r.NumPartitions != 2 {
		t.Errorf("creating: %+v", r)
	}
	grow := &kmsg.CreatePartitionsRequest{Version: 3, TimeoutMillis: 500,
		Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "new", Count: 3}}}
	if r := ask[*kmsg.CreatePartitionsResponse](w, grow).Topics[0]; r.ErrorCode != errNone {
		t.Errorf("growing: %+v", r)
	}
	create.TimeoutMillis, grow.TimeoutMillis = 1, 1
	if r := ask[*kmsg.CreatePartitionsResponse](w, grow).Topics[0]; r.ErrorCode != errRequestTimedOut {
		t.Errorf("growing again: %+v", r)
	}
	if r := ask[*kmsg.CreateTopicsResponse](w, create).Topics[0]; r.ErrorCode != errRequestTimedOut {
		t.Errorf("creating again: %+v", r)
	}
}
