package e2e

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/proto/record"
)

// TestCutOffLeaderResetsNobody: a leader that was cut off does not know where the log ends, as another one may have
// gone on. It must not tell a consumer that its offset is out of range: the consumer would begin anew somewhere else.
func TestCutOffLeaderResetsNobody(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("t", 1, 3)
	c.Produce("t", 0, "a")
	ctx, cancel := c.Context()
	defer cancel()
	fetch := func(id api.BrokerID, from record.Offset) error {
		results, err := c.Broker(id).Fetch(ctx, api.FetchRequest{
			Partitions: []api.FetchPartition{{TopicPartition: api.TopicPartition{Topic: "t"}, Offset: from}}})
		if err != nil {
			t.Fatal(err)
		}
		return results[0].Err
	}
	var old api.BrokerID
	c.Eventually("a leader with a quorum calls an offset behind its end out of range", func() error {
		old = c.Leader("t", 0)
		if err := fetch(old, 2); api.CodeOf(err) != api.CodeOffsetOutOfRange {
			return errors.Join(errors.New("it does not"), err)
		}
		return nil
	})
	c.Isolate(old)
	defer c.Heal(old)
	if err := fetch(old, 2); !api.CodeOf(err).Retriable() {
		t.Errorf("the leader that was cut off: %v", err)
	}
}

// TestCutOffLeaderDeletesNothing: nor may it say that all records are deleted because those that it knows of are.
func TestCutOffLeaderDeletesNothing(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("t", 1, 3)
	ctx, cancel := c.Context()
	defer cancel()
	var old api.BrokerID
	c.Eventually("a leader with a quorum deletes all", func() error {
		old = c.Leader("t", 0)
		_, err := c.Broker(old).DeleteRecords(ctx, api.TopicPartition{Topic: "t"}, -1)
		return err
	})
	c.Isolate(old)
	defer c.Heal(old)
	if _, err := c.Broker(old).DeleteRecords(ctx, api.TopicPartition{Topic: "t"}, -1); !api.CodeOf(err).Retriable() {
		t.Errorf("the leader that was cut off: %v", err)
	}
}

// TestCutOffBrokerListsNoMoves: "none" would tell an operator that a broker may be stopped.
func TestCutOffBrokerListsNoMoves(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	ctx, cancel := c.Context()
	defer cancel()
	c.Isolate(3)
	defer c.Heal(3)
	if _, err := c.Broker(3).Reassignments(ctx, nil); !api.CodeOf(err).Retriable() {
		t.Errorf("the broker that was cut off: %v", err)
	}
}

// TestCutOffBrokerJudgesNoChange: a broker whose metadata lag neither refuses nor allows a change of a topic by them.
func TestCutOffBrokerJudgesNoChange(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	ctx, cancel := c.Context()
	defer cancel()
	current, lagging := c.Broker(1), c.Broker(3)
	c.CreateTopic("gone", 1, 1)
	c.CreateTopic("t", 1, 1)
	c.Eventually("broker 3 knows both topics", func() error {
		_, err := lagging.DescribeTopic(ctx, "t")
		return err
	})
	c.Isolate(3)
	defer c.Heal(3)
	gone := current.DeleteTopic(ctx, api.DeleteTopicRequest{Name: "gone"})
	_, err := current.AlterTopic(ctx, api.AlterTopicRequest{Name: "t", Set: map[string]string{"queue": "true"}})
	if err := errors.Join(gone, err); err != nil {
		t.Fatal(err)
	}
	brief, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	if _, err := lagging.CreateTopic(brief, api.CreateTopicRequest{Name: "gone"}); !api.CodeOf(err).Retriable() {
		t.Errorf("creating a topic that was deleted: %v", err)
	}
	compact := api.AlterTopicRequest{Name: "t", Set: map[string]string{"cleanup.policy": "compact"}, ValidateOnly: true}
	if _, err := lagging.AlterTopic(brief, compact); !api.CodeOf(err).Retriable() {
		t.Errorf("compacting a queue: %v", err)
	}
}
