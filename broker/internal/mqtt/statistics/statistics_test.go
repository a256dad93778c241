package statistics

import (
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
)

func wantValues(t *testing.T, messages []*mqtt.Message, want map[string]string) {
	t.Helper()
	got := map[string]string{}
	for _, m := range messages {
		got[strings.TrimPrefix(m.Topic, root)] = string(m.Payload)
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestUpdateReturnsOnlyChanges(t *testing.T) {
	start := time.Unix(1000, 0)
	tree := New("1.2", start, start)
	tree.Update(start, Sample{Cluster: &state.Tally{Connected: 5}})
	tree.Counters.Sent.Bytes.Add(7)
	later := start.Add(10 * time.Second)
	wantValues(t, tree.Update(later, Sample{Cluster: &state.Tally{Connected: 3, Offline: 2}}), map[string]string{
		"uptime": "10 seconds", "bytes/sent": "7", "clients/connected": "3", "clients/active": "3",
		"clients/disconnected": "2", "clients/inactive": "2"})
	wantValues(t, tree.Update(later, Sample{}), nil)
	wantValues(t, tree.Match(root+"+/maximum"), map[string]string{"clients/maximum": "5"})
}

// After one minute at 60 per minute, the average over w minutes is 60 * (1 - e^(-1/w)).
func TestLoads(t *testing.T) {
	now := time.Unix(1000, 0)
	tree := New("1.2", now, now)
	for range 6 {
		now = now.Add(10 * time.Second)
		tree.Counters.Connections.Add(10)
		tree.Advance(now)
	}
	tree.Advance(now)
	tree.Update(now, Sample{})
	wantValues(t, tree.Match(root+"load/connections/+"), map[string]string{
		"load/connections/1min": "37.93", "load/connections/5min": "10.88", "load/connections/15min": "3.87"})
}
