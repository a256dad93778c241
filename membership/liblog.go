package membership

import (
	"bytes"
	"log"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	// blockedUDP is in memberlist's line about a member that answers by TCP and not by UDP.
	blockedUDP = "UDP probes failed"
	// blockedTimes in blockedWithin mean that it is not a busy machine that loses packets.
	blockedTimes  = 10
	blockedWithin = time.Minute
)

// libraryLog takes memberlist's lines "[LEVEL] memberlist: text" as details. They are about single packets, probes and
// suspicions, of which a busy machine sees many and which heal. What comes of them is told by events: who failed, left
// or came back. Only gossip that never gets through by UDP shows in no event, as it works by TCP, slowly.
type libraryLog struct {
	log hclog.Logger

	mu      sync.Mutex
	blocked int       // lines about blocked UDP since begun
	begun   time.Time // of the count
}

func standardLogger(l hclog.Logger) *log.Logger {
	return log.New(&libraryLog{log: l.Named("memberlist")}, "", 0)
}

// Write implements io.Writer. log.Logger calls it once for each line.
func (w *libraryLog) Write(line []byte) (int, error) {
	text := string(bytes.TrimSpace(line))
	w.log.Debug(text)
	if strings.Contains(text, blockedUDP) && w.lasts(time.Now()) {
		w.log.Warn("other brokers answer gossip over TCP only: allow UDP on the gossip port", "memberlist", text)
	}
	return len(line), nil
}

// lasts counts the lines about blocked UDP. It returns true when there are so many that a busy machine does not explain
// them.
func (w *libraryLog) lasts(now time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if now.Sub(w.begun) > blockedWithin {
		w.blocked, w.begun = 0, now
	}
	w.blocked++
	return w.blocked == blockedTimes
}
