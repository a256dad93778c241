package txn

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
)

// Otherwise the partition's leader would abort the transaction as hanging.
func TestProducerHasThePartitionOfARetainedTopic(t *testing.T) {
	p, x := newProducer("x"), Participant{TopicPartition: api.TopicPartition{Topic: "a"}, ID: 7}
	p.add(x)
	x.Topic = api.RetainedTopic("a", [16]byte{1})
	recreated := x
	recreated.ID++
	if !p.hasUnderAnyName(x) || p.hasUnderAnyName(recreated) {
		t.Errorf("the partition is found: %v; a later one: %v", p.hasUnderAnyName(x), p.hasUnderAnyName(recreated))
	}
}
