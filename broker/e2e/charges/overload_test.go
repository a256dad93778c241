package charges

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
)

// TestOverloadLosesNothing: brokers near their limit disconnect a busy producer, which goes on without an error.
func TestOverloadLosesNothing(t *testing.T) {
	var live atomic.Int64
	c := brokertest.Start(t, brokertest.Options{Brokers: 3, Tune: func(cfg *broker.Config) {
		cfg.FitMemory(512 << 20)
		cfg.MeasureMemory = func() broker.MemoryMeasurement {
			return broker.MemoryMeasurement{LiveBytes: live.Load(), Collections: uint64(live.Load())}
		}
	}})
	f := &fixture{T: t, cluster: c}
	c.CreateTopic("busy", 1, 3)
	producer, err := kgo.NewClient(kgo.SeedBrokers(c.Broker(1).KafkaAddr()), kgo.DefaultProduceTopic("busy"),
		kgo.MetadataMinAge(10*time.Millisecond), kgo.ProducerBatchCompression(kgo.NoCompression()))
	f.must(err)
	defer producer.Close()
	var sent []string
	send := func() {
		sent = append(sent, fmt.Sprintf("%400000d", len(sent)))
		f.must(producer.ProduceSync(t.Context(), kgo.StringRecord(sent[len(sent)-1])).FirstErr())
	}
	for range 3 {
		send()
	}

	live.Store(400 << 20)
	report := regexp.MustCompile(`near its memory limit of 512 MiB.* disconnected [1-9]`)
	c.Eventually("the status names the disconnection", func() error {
		send()
		status, err := c.Broker(2).Status(t.Context())
		if !slices.ContainsFunc(status.Problems, func(p api.PartitionProblem) bool { return report.MatchString(p.Problem) }) {
			return errors.Join(err, fmt.Errorf("the problems are %v", status.Problems))
		}
		return nil
	})
	send() // a full broker still replicates and acknowledges
	live.Store(0)

	var stored []string
	for _, r := range c.ReadAll("busy", 0) {
		stored = append(stored, string(r.Value))
	}
	if !slices.Equal(stored, sent) {
		t.Errorf("%d records were acknowledged, and the log has %d or other ones", len(sent), len(stored))
	}
}
