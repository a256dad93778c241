package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/partition/transport"
)

func TestChangesOfLeaderAreLoggedWithTheirReasons(t *testing.T) {
	t.Parallel()
	log, err := os.OpenFile(filepath.Join(t.TempDir(), "brokers.log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	c := brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		cfg.Logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Info, Output: log, JSONFormat: true})
	}})
	const partitions = 12
	c.CreateTopic("orders", partitions, 3)
	c.AwaitPreferred("orders")
	c.Crash(2)
	for p := range int32(partitions) {
		c.Produce("orders", p, "a")
	}
	c.Restart(2)
	c.AwaitPreferred("orders")
	c.Stop(3)
	c.StopAll()

	type summary struct {
		Reason     transport.Reason
		Partitions int
		Previous   string `json:"previous_leaders"`
	}
	text, err := os.ReadFile(log.Name())
	if err != nil {
		t.Fatal(err)
	}
	counts, previous := map[transport.Reason]int{}, map[transport.Reason]string{}
	for line := range strings.Lines(string(text)) {
		var s summary
		if json.Unmarshal([]byte(line), &s) == nil && s.Partitions > 0 {
			counts[s.Reason] += s.Partitions
			previous[s.Reason] += s.Previous
		}
	}
	for _, reason := range []transport.Reason{transport.ReasonUnreachable, transport.ReasonTransfer,
		partition.ReasonPreferred, partition.ReasonShutdown} {
		if counts[reason] == 0 {
			t.Errorf("no line has the reason %q: %v", reason, counts)
		}
	}
	if got := previous[transport.ReasonUnreachable]; !strings.Contains(got, "2") {
		t.Errorf("the unreachable leaders are %q, want broker 2", got)
	}
}
