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
	"github.com/flotilla-log/flotilla/broker/internal/base/buggify"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
)

func (s suite) poolBytes(name string) float64 {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get("http://" + s.cluster.Broker(1).MetricsAddr() + "/metrics")
	must(s.T, err)
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	must(s.T, err)
	found := regexp.MustCompile(`flotilla_memory_pool_used_bytes\{pool="` + name + `"\} (\S+)`).FindSubmatch(page)
	if found == nil {
		s.Fatal("the pool has no gauge")
	}
	used, err := strconv.ParseFloat(string(found[1]), 64)
	must(s.T, err)
	return used
}

// Without throttling, the sessions of this test would take twice the pool.
func TestUnacknowledgedDeliveriesAreBounded(t *testing.T) {
	t.Parallel()
	t.Cleanup(buggify.Suspend()) // a session whose queue seems full takes too few messages at once to fill the pool
	const poolBytes, sessions, messages = 8 << 20, 110, 1000
	s := suite{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		withMQTT(cfg)
		cfg.FitMemory(8 * poolBytes)
		cfg.MetricsAddr = "127.0.0.1:0"
	}})}
	for i := range sessions + 1 {
		s.persistent(1, fmt.Sprint(i), false).subscribe("t").disconnect()
	}
	publisher := s.clean(1)
	for i := range messages {
		publisher.send(message("t", fmt.Sprint(i)))
	}
	for range messages {
		publisher.want(packet.PubAck, packet.Success)
	}
	for i := range sessions {
		d := s.persistent(1, fmt.Sprint(i), true)
		d.answer(packet.PubAck, d.receive("t", "0"))
		for n := range state.ThrottledInFlight { // the last one comes with all others that the session may have
			d.receive("t", fmt.Sprint(n+1))
		}
		must(t, d.conn.Close())
	}
	if used := s.poolBytes("mqtt_stored_sessions"); used < poolBytes || used > poolBytes*3/2 {
		t.Errorf("the sessions take %v bytes", used)
	}
	throttled := s.persistent(1, fmt.Sprint(sessions), true)
	for i := range 100 {
		throttled.answer(packet.PubAck, throttled.receive("t", fmt.Sprint(i)))
	}
}
