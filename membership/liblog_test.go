package membership

import (
	"bytes"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"
)

type lockedBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

// Members that reach one another by TCP alone, as behind many a firewall, find each other; that it is slow is told
// once, in place of a line for each probe.
func TestBlockedUDPIsTold(t *testing.T) {
	var log lockedBuffer
	a := startStreamsOnly(t, Meta{ID: 1, Incarnation: "a"})
	cfg := streamsOnlyConfig(t, Meta{ID: 2, Incarnation: "b"}, a.LocalAddr())
	cfg.Fast, cfg.Logger = true, hclog.New(&hclog.LoggerOptions{Level: hclog.Warn, Output: &log})
	mustNew(t, cfg)
	eventually(t, "it is told", func() bool { return log.String() != "" })
	if s := log.String(); strings.Count(s, "\n") != 1 || !strings.Contains(s, "allow UDP") {
		t.Errorf("logged: %s", s)
	}
}
