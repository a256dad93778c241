package dispatch_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
)

// TestEveryReplicaIsCharged follows the pool's gauge on leader and followers, until the topic is deleted.
func TestEveryReplicaIsCharged(t *testing.T) {
	c := brokertest.Start(t, brokertest.Options{Tune: func(c *broker.Config) {
		c.FitMemory(512 << 20)
		c.MetricsAddr = "127.0.0.1:0"
	}})
	topic := newTopic(t, c, "charged")
	expect := func(bytes int) {
		want := fmt.Sprintf("flotilla_memory_pool_used_bytes{pool=\"subscription_state\"} %d\n", bytes)
		for _, id := range c.Running() {
			c.Eventually(want, func() error { return findMetric(c.Broker(id), want) })
		}
	}
	topic.send(singles(1))
	c.Eventually("a cursor", func() error {
		return topic.alter(pulsar.AlterRequest{Action: pulsar.Create,
			To: pulsar.Position{Entry: pulsar.Earliest}})
	})
	expect(1026)
	topic.ok(topic.anyBroker().DeleteTopic(topic.ctx, api.DeleteTopicRequest{Name: topic.Topic}))
	expect(0)
}

func findMetric(b *broker.Broker, line string) error {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get("http://" + b.MetricsAddr() + "/metrics")
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	if err == nil && !strings.Contains(string(page), line) {
		return fmt.Errorf("the metrics lack %s", line)
	}
	return err
}
