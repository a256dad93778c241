package broker_test

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
)

// Documents that state defaults state those that are in effect.
func TestDocumentedDefaults(t *testing.T) {
	cfg := broker.DefaultConfig()
	for path, phrases := range map[string][]string{
		"../docs/operating/brokers.md": {
			fmt.Sprintf("`--replace-after` (%d minutes)", cfg.ReplaceAfter/time.Minute),
			fmt.Sprintf("`--catch-up-bytes-per-second` (%d MiB)", cfg.CatchUpBytesPerSecond>>20),
		},
		"../docs/start/install.md": {
			fmt.Sprintf("`--grpc-addr` | %d |", broker.DefaultGRPCPort),
			fmt.Sprintf("`--kafka-addr` | %d |", broker.DefaultKafkaPort),
			fmt.Sprintf("`--peer-addr` | %d |", broker.DefaultPeerPort),
			fmt.Sprintf("`--gossip-addr` | %d |", broker.DefaultGossipPort),
		},
		"../docs/concepts/compaction.md": {
			fmt.Sprintf("`--compact-bytes-per-second` (%d MiB)", cfg.Compaction.BytesPerSecond>>20),
			fmt.Sprintf("`--compact-memory` (%d MiB)", cfg.Compaction.MemoryBytes>>20),
		},
		"../docs/operating/disk-space.md": {fmt.Sprintf("`--disk-reserve`, %d MiB", cfg.DiskReserve>>20)},
	} {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		unwrapped := strings.Join(strings.Fields(string(text)), " ")
		for _, p := range phrases {
			if !strings.Contains(unwrapped, p) {
				t.Errorf("%s does not say %q", path, p)
			}
		}
	}
}
