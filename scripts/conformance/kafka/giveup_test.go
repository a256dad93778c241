package conformance

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestClientsThatGiveUp shows that the producers which forgotten_test.go leaves out fail in the same way on Kafka.
func TestClientsThatGiveUp(t *testing.T) {
	both := func(t *testing.T, c *cluster) {
		t.Run("franz-go", func(t *testing.T) { franzAfterRecreation(t, c) })
		t.Run("kafka-python", func(t *testing.T) { kafkaPythonAfterOversizedBatch(t, c) })
	}
	t.Run("Flotilla", func(t *testing.T) { both(t, startCluster(t)) })
	t.Run("Kafka", func(t *testing.T) {
		if jars, _ := filepath.Glob(cache("connect", "lib", "kafka_2*.jar")); len(jars) == 0 {
			note("%s not run: Kafka's jars are not there", t.Name())
			t.SkipNow()
		}
		both(t, startKafka(t, 1, "-Xmx512m"))
	})
}

func franzAfterRecreation(t *testing.T, c *cluster) {
	const topic = "recreated"
	c.createTopic(t, topic, 1)
	cl := c.client(t, kgo.DefaultProduceTopic(topic))
	produce := func() error { return cl.ProduceSync(testContext(t), kgo.StringRecord("v")).FirstErr() }
	if err := produce(); err != nil {
		t.Fatal(err)
	}
	if _, err := c.adm.DeleteTopic(testContext(t), topic); err != nil {
		t.Fatal(err)
	}
	c.createTopic(t, topic, 1)
	eventually(t, "the new topic has replaced the old one", func() error {
		return expect("the end", c.ends(t, topic)[0], 0)
	})
	for range 2 {
		if err := produce(); !errors.Is(err, kerr.UnknownTopicID) {
			t.Fatalf("before the topic is purged from the client: %v", err)
		}
	}
	cl.PurgeTopicsFromClient(topic)
	if err := produce(); err != nil {
		t.Fatalf("after the topic is purged from the client: %v", err)
	}
}

func kafkaPythonAfterOversizedBatch(t *testing.T, c *cluster) {
	const topic = "small"
	c.createTopic(t, topic, 1, "max.message.bytes", fmt.Sprint(oversizedBytes/2))
	out, err := kafkaPython().orSkip(t).run(t, "sizes", c.seeds()[0], topic, fmt.Sprint(oversizedBytes), "1", "1")
	if want := strings.Repeat("MessageSizeTooLargeError\n", 3); err != nil || out != want {
		t.Errorf("the sends ended with %q, want %q: %v", out, want, err)
	}
}
