package records_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
	"github.com/flotilla-log/flotilla/broker/records"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/partition/partitiontest"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

func firstBatch(id int64) []byte { return recordtest.Batch(1, 1, recordtest.Producer(id, 0, 0)) }

func TestWorstProducerTables(t *testing.T) {
	const producers = 7200 // the table's map has just doubled
	for name, userOf := range map[string]func(int64) string{
		"one user":    func(int64) string { return "user" },
		"short names": func(id int64) string { return fmt.Sprint(id) },
		"long names":  func(id int64) string { return fmt.Sprintf("%0257d", id) },
	} {
		t.Run(name, func(t *testing.T) {
			memory := records.NewProducerMemory(1<<30, hclog.NewNullLogger())
			c := partitiontest.New(t, partitiontest.Options{Brokers: 1, OnDisk: true,
				Configure: func(_ *partitiontest.Broker, cfg *partition.Config) {
					cfg.Limits.TailCacheBytes = 1
					cfg.OpenProducerAccount = func() partition.ProducerAccount { return memory.Open("t") }
				}})
			leader := c.Leader(1).Replica(1)
			pooltest.CheckCharge(t, func() (any, int64) {
				var appends sync.WaitGroup
				for id := range int64(producers) {
					appends.Add(1)
					req := partition.AppendRequest{Batch: firstBatch(id), User: userOf(id)}
					leader.AppendAsync(t.Context(), req, func(_ partition.AppendResult, err error) {
						defer appends.Done()
						if err != nil {
							t.Error(err)
						}
					})
				}
				appends.Wait()
				used, _ := memory.Usage()
				return leader, used
			})
			c.Brokers[0].Stop()
			if used, _ := memory.Usage(); used != 0 {
				t.Errorf("a closed replica is charged %d bytes", used)
			}
		})
	}
}

// produceAs sends the first batches of count producers to a topic in one Kafka request, and counts the refusals.
func produceAs(t *testing.T, c *brokertest.Cluster, topic string, first, count int64) (refused int) {
	req := &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: 60_000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: topic}}}
	for id := first; id < first+count; id++ {
		part := kmsg.ProduceRequestTopicPartition{Records: firstBatch(id)}
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, part)
	}
	for _, p := range brokertest.AskKafka[*kmsg.ProduceResponse](c, 1, req).Topics[0].Partitions {
		if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
			refused++
			if !kerr.IsRetriable(err) || !strings.Contains(*p.ErrorMessage, "too many idempotent producers") {
				t.Fatalf("%v: %s", err, *p.ErrorMessage)
			}
		}
	}
	return refused
}

func TestNewProducersAreThrottledWhileMemoryIsShort(t *testing.T) {
	for level, wantRefusals := range map[feature.Level]bool{
		feature.ProducerShares - 1: false, feature.ProducerShares: true,
	} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
				cfg.Memory.LimitBytes, cfg.MetricsAddr = 8<<20, "127.0.0.1:0" // the pool holds 2,340 producers
				cfg.Seams.Levels = feature.Range{Oldest: feature.Oldest, Newest: level}
			}})
			for _, topic := range []string{"crowded", "other"} {
				c.CreateTopic(topic, 1, 1)
				c.Produce(topic, 0, "the leader serves")
			}
			const first = 1 << 50
			if refused := produceAs(t, c, "crowded", first, 2000); refused > 0 {
				t.Errorf("%d producers were refused within the share", refused)
			}
			if refused := produceAs(t, c, "crowded", first+2000, 1000); (refused > 0) != wantRefusals {
				t.Errorf("%d producers were refused beyond the share", refused)
			}
			if refused := produceAs(t, c, "crowded", first, 10) + produceAs(t, c, "other", first, 10); refused > 0 {
				t.Errorf("%d known producers, or producers of a small table, were refused", refused)
			}
			const gauge = `flotilla_memory_pool_limit_bytes{pool="idempotent_producers"} 524288`
			if page := metricsOf(t, c.Broker(1)); !strings.Contains(page, gauge) {
				t.Errorf("the metrics lack %s", gauge)
			}
		})
	}
}

func metricsOf(t *testing.T, b *broker.Broker) string {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get("http://" + b.MetricsAddr() + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}
