package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
)

func TestWorstWatchers(t *testing.T) {
	c := cluster{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.MetricsAddr = "127.0.0.1:0"
		must(t, cfg.SetOption("pulsar-addr", "127.0.0.1:0"))
	}})}
	for i := range 15 { // just past a doubling of the map
		c.create(fmt.Sprint("t", i))
	}
	for _, pattern := range []string{".*", "^" + strings.Repeat("(a)", 150), "(?:a|b.){200}", `\pL`} {
		p := c.connect()
		before := c.poolBytes("pulsar_watchers")
		pooltest.CheckCharge(t, func() (any, int64) {
			for id := range uint64(60) {
				request := watch(pattern)
				request.WatcherID = id
				expect[wire.WatchTopicsSuccess](p.send(request))
			}
			return p, c.poolBytes("pulsar_watchers") - before
		})
	}
}
