package e2e

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
)

func (c cluster) handleMemory() int64 { return c.poolBytes("pulsar_handles") }

func (c cluster) poolBytes(name string) int64 {
	gauge := regexp.MustCompile(`flotilla_memory_pool_used_bytes\{pool="` + name + `"\} (\S+)`)
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get("http://" + c.any().MetricsAddr() + "/metrics")
	must(c, err)
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	must(c, err)
	found := gauge.FindSubmatch(page)
	if found == nil {
		c.Fatal("the pool has no gauge")
	}
	used, err := strconv.ParseFloat(string(found[1]), 64)
	must(c, err)
	return int64(used)
}

func TestProducersAndConsumersAreBounded(t *testing.T) {
	const poolBytes = 16 << 20
	c := cluster{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.FitMemory(8 * poolBytes)
		cfg.MetricsAddr = "127.0.0.1:0"
		must(t, cfg.SetOption("pulsar-addr", "127.0.0.1:0"))
	}})}
	c.create("t")
	var properties []wire.Property
	for i := range 225 { // just past a doubling of the map
		properties = append(properties, wire.Property{Key: strconv.Itoa(i), Value: []byte{}})
	}
	for _, open := range []func(id uint64) any{
		func(id uint64) any { return &wire.Producer{Topic: full("t"), ProducerID: id, Metadata: properties} },
		func(id uint64) any {
			return &wire.Subscribe{Topic: full("t"), Subscription: fmt.Sprint(id), ConsumerID: id, Durable: new(false),
				Metadata: properties, Properties: properties}
		},
	} {
		p := c.at("t")
		pooltest.CheckCharge(t, func() (any, int64) {
			for id := range uint64(2000) {
				response, err := p.send(open(id)).read()
				must(t, err)
				if refusal, refused := response.(*wire.Error); refused {
					equal(t, refusal.Code, wire.TooManyRequests)
					break
				}
			}
			used := c.handleMemory()
			if used > poolBytes || used < poolBytes/2 {
				t.Errorf("%d bytes are charged", used)
			}
			return p, used
		})
		must(t, p.conn.Socket.Close())
		c.brokers.Eventually("the release of the memory", func() error {
			if used := c.handleMemory(); used > 0 {
				return fmt.Errorf("%d bytes are charged", used)
			}
			return nil
		})
	}
}
