package e2e

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/frontend"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/console"
)

func TestReadyLogEntryNamesEveryListener(t *testing.T) {
	t.Parallel()
	log, err := os.Create(filepath.Join(t.TempDir(), "broker.log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.Logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Info, Output: log, JSONFormat: true})
		cfg.Console = console.Full
		for _, p := range frontend.All {
			if p.Name == "grpc" || p.Name == "kafka" { // the cluster has chosen their ports
				continue
			}
			if err := cfg.SetOption(p.AddrOption(), "127.0.0.1:0"); err != nil {
				t.Error(err)
			}
		}
	}})
	var entry map[string]any
	c.Eventually("the log entry ready", func() error {
		text, err := os.ReadFile(log.Name())
		for line := range strings.Lines(string(text)) {
			if strings.Contains(line, `"@message":"ready"`) {
				return json.Unmarshal([]byte(line), &entry)
			}
		}
		return errors.Join(err, errors.New("there is none"))
	})
	want := map[string]string{"metrics": c.Broker(1).MetricsAddr()}
	for _, p := range frontend.All {
		want[p.Name] = c.Broker(1).Addr(p.Name)
	}
	for name, addr := range want {
		if got, _ := entry[name].(string); addr == "" || !strings.Contains(got, addr) {
			t.Errorf("%s is %q, want the address %q", name, got, addr)
		}
	}
}
