package e2e

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/base/buggify"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
)

// sum adds up a metric, which is given with its labels, over the running brokers.
func (s suite) sum(series string) (sum float64) {
	s.Helper()
	web := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for _, id := range s.cluster.Running() {
		resp, err := web.Get("http://" + s.cluster.Broker(id).MetricsAddr() + "/metrics")
		must(s.T, err)
		text, err := io.ReadAll(resp.Body)
		must(s.T, errors.Join(err, resp.Body.Close()))
		if _, rest, found := strings.Cut(string(text), "\n"+series+" "); found {
			var value float64
			_, err = fmt.Sscan(rest, &value)
			must(s.T, err)
			sum += value
		}
	}
	return sum
}

func TestResumeSkipsTheMessagesOfOthers(t *testing.T) {
	t.Parallel()
	t.Cleanup(buggify.Suspend())
	const rounds, bursts, burst = 3, 10, 500
	s := suite{t, brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		withMQTT(cfg)
		cfg.MetricsAddr = "127.0.0.1:0"
	}})}
	filters := []string{"to/a/door", "to/a/#", "+/a/+"}
	for _, f := range filters {
		s.persistent(1, f, false).subscribe(f).disconnect()
	}
	others := slices.Repeat([]packet.Packet{message("to/b/door", "")}, burst)
	for round := range rounds {
		fleet := s.clean(1)
		fleet.publish("to/a/door", fmt.Sprint(round))
		for range bursts {
			fleet.send(others...)
			for range others {
				fleet.want(packet.PubAck, 0)
			}
		}
		fleet.disconnect()
	}
	resume := func(at api.BrokerID, filter string) {
		const fetched = `flotilla_topic_fetched_records_total{topic="mqtt"}`
		before, d := s.sum(fetched), s.persistent(at, filter, true)
		for round := range rounds {
			d.answer(packet.PubAck, d.receive("to/a/door", fmt.Sprint(round)))
		}
		if read := s.sum(fetched) - before; read < rounds || read > bursts*burst {
			t.Errorf("%s: the brokers have read %v records for %d messages", filter, read, rounds)
		}
		d.disconnect()
	}
	leader := s.cluster.Leader(mqtt.DefaultTopic, 0)
	other := leader%3 + 1
	resume(leader, filters[0])
	resume(other, filters[1])
	s.cluster.Crash(leader)
	s.cluster.Produce(mqtt.DefaultTopic, 0, "for the new leader")
	resume(other, filters[2])
}
