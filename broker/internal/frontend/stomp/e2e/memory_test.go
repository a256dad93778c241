package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
)

// Stalled clients use up the 8 MiB for unwritten messages. Another client still gets each message once and in order.
func TestLargeMessagesPassStalledConsumers(t *testing.T) {
	t.Parallel()
	c := cluster{t, brokertest.Start(t, brokertest.Options{Brokers: 2, Tune: func(cfg *broker.Config) {
		must(t, cfg.SetOption("stomp-addr", "127.0.0.1:0"))
		cfg.FitMemory(256 << 20)
		cfg.AutoBalanceLeaders = false
	}})}
	var bodies []string
	for i, size := range []int{1_000_000, 1, 100_000, 1_000_000, 1_000_000, 40_000, 40_000, 1, 1_000_000} {
		bodies = append(bodies, strings.Repeat(fmt.Sprint(i), size))
	}
	const stream = "history|ack:client|x-stream-offset:first"
	c.brokers.CreateTopic("history", 1, 1)
	c.at(1).send("history", bodies...)
	for id := range api.BrokerID(2) { // only one of them leads the queue
		for range 9 {
			for _, source := range []string{"stalled|ack:client|activemq.prefetchSize:1", stream} {
				p := c.at(id + 1)
				if source != stream {
					p.send("stalled", bodies[0])
				}
				_, err := p.subscribe(source).conn.In.Peek(100)
				must(t, err)
			}
		}
		c.at(id+1).send("work", bodies...).subscribe("work|browser:true").gets(bodies...)
		c.at(id + 1).subscribe(stream).gets(bodies...)
		p := c.at(id + 1).subscribe("work")
		for _, body := range bodies {
			if r := p.gets(body); r["redelivered"] == "true" {
				t.Error("a message that had to wait counts as redelivered")
			}
		}
		p.do("DISCONNECT|")
	}
}
