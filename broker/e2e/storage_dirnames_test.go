package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
)

// TestTopicNamedLikeDamage: a topic's name may look like that of a directory of another group that was set aside. The
// files of the topic do not go with that group, and do go with the topic.
func TestTopicNamedLikeDamage(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("other", 1, 1)
	topic := strings.Replace(c.ReplicaDirs(1)[0], "other", "parcels", 1) + ".damaged-goods"
	c.CreateTopic(topic, 1, 1)
	c.Produce(topic, 0, "kept")
	remove := func(name string) {
		t.Helper()
		ctx, cancel := c.Context()
		defer cancel()
		if err := c.Broker(1).DeleteTopic(ctx, api.DeleteTopicRequest{Name: name}); err != nil {
			t.Fatal(err)
		}
		c.Eventually("the files of "+name+" are gone", func() error {
			if dirs := fmt.Sprint(c.ReplicaDirs(1)); strings.Contains(dirs, name) {
				return fmt.Errorf("there are %s", dirs)
			}
			return nil
		})
	}
	remove("other")
	c.Stop(1) // waits for the removals that have begun
	if dirs := c.ReplicaDirs(1); len(dirs) != 1 || strings.HasSuffix(dirs[0], ".deleted") {
		t.Fatalf("of %s, the broker has %v", topic, dirs)
	}
	c.Restart(1)
	if got := c.ReadAll(topic, 0); len(got) != 1 {
		t.Errorf("the topic has %v", got)
	}
	remove(topic)
}
