package e2e

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/broker/rate"
	"github.com/flotilla-log/flotilla/proto/record"
)

// figures has the fields of a topic, a publisher, a subscription and a consumer in the admin API's statistics.
type figures struct {
	MsgRateIn, MsgThroughputIn, AverageMsgSize, MsgRateOut, MsgThroughputOut float64
	MsgRateRedeliver, MessageAckRate, MsgRateExpired                         float64
	BytesInCounter, MsgOutCounter, TotalMsgExpired                           int64
	Publishers, Consumers                                                    []figures
	Subscriptions                                                            map[string]figures
}

// admin makes a call below a topic, and decodes the statistics that a GET returns.
func (c cluster) admin(method, path string) (f figures) {
	c.Helper()
	req, err := http.NewRequestWithContext(c.Context(), method,
		"http://"+c.any().Addr("pulsar-http")+"/admin/v2/persistent/public/default/"+path, nil)
	must(c, err)
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	must(c, err)
	defer resp.Body.Close()
	equal(c, resp.StatusCode/100, 2)
	if method == http.MethodGet {
		must(c, json.NewDecoder(resp.Body).Decode(&f))
	}
	return f
}

// checkRates takes pairs of a rate and of the most messages or bytes that it can stand for.
func checkRates(pairs ...float64) error {
	for i := 0; i < len(pairs); i += 2 {
		if got := pairs[i]; got <= 0 || got > pairs[i+1]/rate.Window.Seconds()+0.001 {
			return fmt.Errorf("rate %d is %v for a total of %v", i/2, got, pairs[i+1])
		}
	}
	return nil
}

func TestRates(t *testing.T) {
	t.Parallel()
	c := cluster{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		must(t, cfg.SetOption("pulsar-addr", "127.0.0.1:0"))
		must(t, cfg.SetOption("pulsar-http-addr", "127.0.0.1:0"))
	}})}
	c.brokers.CreateTopic("t", 2, 1)
	c.brokers.AwaitPreferred("t")
	c.admin("PUT", "t/subscription/expiring")
	c.admin("PUT", "t/subscription/cleared")
	producer, consumer := c.at("t-partition-0").produce("t-partition-0"), c.at("t-partition-0")
	shared := subscription("t-partition-0")
	shared.Type = 1
	expect[wire.Success](consumer.send(shared))
	consumer.send(&wire.Flow{Permits: math.MaxInt32})

	// In a round, two messages are delivered twice and then acknowledged. Another protocol writes to the other partition.
	var rounds int64
	c.brokers.Eventually("the rates", func() error {
		producer.write(batch(2*rounds, "a", "b")).receipts(2 * rounds)
		c.brokers.Produce("t", 1, "other")
		rounds++
		consumer.gets("a", "b")
		m, _ := consumer.send(&wire.Redeliver{}).gets("a", "b")
		own := expect[wire.ConsumerStatsResponse](consumer.send(&wire.Ack{IDs: []wire.MessageID{m.ID}}).
			send(&wire.ConsumerStats{}))
		c.admin("POST", "t/subscription/cleared/skip_all")
		c.admin("POST", "t/subscription/expiring/expireMessages/0")

		topic, n := c.admin("GET", "t/partitioned-stats"), float64(rounds)
		sub, bytes := topic.Subscriptions["s"], float64(topic.BytesInCounter)
		if topic.AverageMsgSize < record.HeaderSize/2 || topic.AverageMsgSize > bytes {
			return fmt.Errorf("the average size is %v", topic.AverageMsgSize)
		}
		return checkRates(topic.MsgRateIn, 3*n, topic.MsgThroughputIn, bytes, topic.MsgRateOut, 4*n,
			topic.Publishers[0].MsgRateIn, 2*n, topic.Publishers[0].MsgThroughputIn, 200*n,
			sub.MsgRateOut, 4*n, sub.MsgThroughputOut, 800*n, sub.MsgRateRedeliver, 2*n, sub.MessageAckRate, 2*n,
			sub.Consumers[0].MsgRateOut, 4*n, sub.Consumers[0].MessageAckRate, 2*n, own.RateOut, 4*n, own.AckRate, 2*n,
			topic.Subscriptions["expiring"].MsgRateExpired, 3*n)
	})
	c.brokers.Eventually("the totals", func() error {
		c.admin("POST", "t/subscription/expiring/expireMessages/0")
		all := c.admin("GET", "t/partitioned-stats").Subscriptions
		if all["expiring"].TotalMsgExpired != 3*rounds || all["cleared"].TotalMsgExpired != 0 ||
			all["s"].MsgOutCounter != 4*rounds {
			return fmt.Errorf("after %d rounds: %+v", rounds, all)
		}
		return nil
	})
}

// Each round acknowledges one more message, so the rate is above 0 however slowly the test runs.
func pendingAcksHaveARate(c cluster) {
	c.create("rated")
	p, k := c.at("rated").produce("rated"), c.at("rated").share("rated")
	tc := c.connect()
	open := tc.begin(time.Minute)
	var rounds int64
	c.brokers.Eventually("the rate of acknowledgements", func() error {
		p.write(message(rounds, "a")).receipts(rounds)
		rounds++
		equal(c, k.ackIn(open, false, k.get("a")), accepted)
		return checkRates(expect[wire.ConsumerStatsResponse](k.send(&wire.ConsumerStats{})).AckRate, float64(rounds))
	})
	equal(c, tc.end(open, wire.Commit), accepted)
}
