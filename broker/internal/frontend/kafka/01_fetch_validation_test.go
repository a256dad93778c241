package kafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// The requests are those of a Java consumer that reads a quiet partition when another one moves to the same broker.
func TestFetchesDoNotDelayAMovedPartition(t *testing.T) {
	_, addr := serve(t, newFake(), Options{})
	w := dial(t, addr)
	quiet := fetchRequest(12, 0, 0, 600_000)
	validation := kmsg.NewPtrOffsetForLeaderEpochRequest()
	validation.Version = 4
	validation.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: quiet.Topics[0].Topic,
		Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{Partition: 1}}}}
	w.send(quiet, 1)
	w.send(validation, 2)
	w.receive(quiet, 1)
	w.send(quiet, 3)
	w.receive(validation, 2)
	if resp := w.receive(quiet, 3).(*kmsg.FetchResponse); resp.Topics[0].Partitions[0].ErrorCode != errNone {
		t.Errorf("the fetch has failed: %+v", resp)
	}
}

func TestOtherFetchesWaitAfterAValidation(t *testing.T) {
	moved := api.TopicPartition{Topic: "t", Partition: 1}
	v := validations{queued: make(chan struct{}, 1), last: &moved}
	v.arrive()
	v.begin()
	for _, tp := range []api.TopicPartition{moved, {Topic: "t"}} {
		req := api.FetchRequest{MaxWait: time.Second, Partitions: []api.FetchPartition{{TopicPartition: tp}}}
		v.limitWait(&req)
		if req.MaxWait != time.Second || len(req.Interrupt) > 0 {
			t.Errorf("the fetch of %v does not wait", tp)
		}
	}
}
