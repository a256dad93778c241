package charges

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
)

func TestDecodedKafkaRequests(t *testing.T) {
	f := &fixture{T: t, cluster: brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.FitMemory(512 << 20)
		cfg.MetricsAddr = "127.0.0.1:0"
	}})}
	ask := func(topics int) error {
		req := &kmsg.MetadataRequest{Version: 9, Topics: make([]kmsg.MetadataRequestTopic, topics)}
		for i := range req.Topics {
			req.Topics[i].Topic = new("t")
			req.Topics[i].UnknownTags.Set(9, nil)
		}
		return errorOf(f.cluster.TryKafka(1, req))
	}
	f.must(ask(1))
	had := f.gauges()
	f.must(ask(10_000))
	if ask(200_000) == nil { // 1 MB, and 64 MB when decoded
		t.Error("a request that exceeds the request memory was answered")
	}
	f.cluster.Eventually("the refund", func() error {
		if more := f.gauges() - had; more > 64<<10 {
			return fmt.Errorf("%d bytes are still charged", more)
		}
		return nil
	})
}
