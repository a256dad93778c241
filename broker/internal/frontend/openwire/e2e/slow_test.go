package e2e

import (
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/openwire/codec"
)

func TestSlowSubscriberSuffersAlone(t *testing.T) {
	t.Parallel()
	cluster := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		withOpenWire(cfg)
		cfg.Memory.LimitBytes = 256 << 20
	}})
	connect := func() *peer { return (&peer{T: t, cluster: cluster}).connect(1, codec.ConnectionInfo{}) }
	stalled, p := connect(), connect()
	id := stalled.consume("topic://ticks", codec.ConsumerInfo{Prefetch: 1})
	p.consume("topic://ticks", prefetching)
	body := strings.Repeat("x", 100<<10)
	for range 150 {
		p.send("topic://ticks", body)
		p.write(ack(codec.StandardAck, p.expect(body)...))
	}
	await[*codec.MessageDispatch](stalled)
	if e := await[*codec.ConnectionError](stalled).Exception; !strings.Contains(e.Message, "too slow") {
		t.Errorf("the stalled subscriber got %+v", e)
	}
	control := await[*codec.ConsumerControl](stalled)
	if !control.Close || control.Consumer != id {
		t.Errorf("the stalled subscriber got %+v", control)
	}
}
