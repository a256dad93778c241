package charges

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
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

func TestAllowanceAtAnyPressure(t *testing.T) {
	const limit = 1000
	for used, want := range map[int64]int{0: 0, limit: 1000, 2 * limit: 100, 2*limit + 1: 10, 100 * limit: 10} {
		account := records.NewProducerMemory(limit, hclog.NewNullLogger()).Open("t")
		account.Add(used)
		if got := account.Allowance(); got != want {
			t.Errorf("with %d bytes the allowance is %d, want %d", used, got, want)
		}
	}
}

// However many users write, the smallest allowances of a replica add up to a constant.
func TestSmallestProducerAllowancesOfAReplica(t *testing.T) {
	const limit, most = 1 << 20, 42 << 10
	memory := records.NewProducerMemory(limit, hclog.NewNullLogger())
	others := memory.Open("others")
	others.Add(3 * limit)
	c := partitiontest.New(t, partitiontest.Options{Brokers: 1,
		Configure: func(_ *partitiontest.Broker, cfg *partition.Config) {
			cfg.MayExpireProducers = func() bool { return true }
			cfg.OpenProducerAccount = func() partition.ProducerAccount { return memory.Open("t") }
		}})
	leader := c.Leader(1).Replica(1)
	write := func(id int64) (partition.AppendResult, error) { // each user has 20 producers
		user := fmt.Sprintf("%0257d", id/20)
		return leader.Append(t.Context(), partition.AppendRequest{Batch: firstBatch(id + 1), User: user})
	}
	for id := range int64(1000) {
		var want error
		if id/20 >= 16 || id%20 >= 10 {
			want = partition.ErrTooManyProducers
		}
		if _, err := write(id); !errors.Is(err, want) {
			t.Fatalf("producer %d: got %v, want %v", id, err, want)
		}
	}
	if res, err := write(0); err != nil || !res.Duplicate {
		t.Errorf("the retry of a known producer: %+v, %v", res, err)
	}
	others.Close()
	if used, _ := memory.Usage(); used > most {
		t.Errorf("the replica is charged %d bytes", used)
	}
	if _, err := write(999); err != nil {
		t.Errorf("a further user without pressure: %v", err)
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

func TestRefusedKafkaProducerKeepsItsLimits(t *testing.T) {
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.Memory.LimitBytes = 8 << 20 // the pool holds 2,340 producers
	}})
	for _, topic := range []string{"filler", "other", "crowded"} {
		c.CreateTopic(topic, 1, 1)
		c.Produce(topic, 0, "the leader serves")
		if refused := produceAs(t, c, topic, 1<<50, 1000); refused > 0 {
			t.Fatalf("%d producers were refused within the allowance", refused)
		}
	}
	newProducer := func(limit kgo.Opt) (produce func() error) {
		client, err := kgo.NewClient(kgo.SeedBrokers(c.Broker(1).KafkaAddr()), kgo.DefaultProduceTopic("crowded"),
			kgo.MetadataMinAge(10*time.Millisecond), limit)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		return func() error {
			outcome := make(chan error, 1)
			client.Produce(t.Context(), kgo.StringRecord("v"), func(_ *kgo.Record, err error) { outcome <- err })
			select {
			case err := <-outcome:
				return err
			case <-time.After(brokertest.Patience):
				return errors.New("the producer does not give up")
			}
		}
	}
	counted, timed := newProducer(kgo.RecordRetries(1)), newProducer(kgo.RecordDeliveryTimeout(time.Second))
	if err := counted(); !errors.Is(err, kerr.NotEnoughReplicas) {
		t.Errorf("with a retry limit: %v", err)
	}
	if err := timed(); !errors.Is(err, kgo.ErrRecordTimeout) {
		t.Errorf("with a delivery timeout: %v", err)
	}

	brokertest.AskKafka[*kmsg.DeleteTopicsResponse](c, 1,
		&kmsg.DeleteTopicsRequest{Version: 4, TopicNames: []string{"filler"}, TimeoutMillis: 60_000})
	c.Eventually("the producer with a retry limit is admitted", counted)
	c.Eventually("the producer with a delivery timeout is admitted", timed)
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
