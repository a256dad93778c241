package pulsar

import (
	"fmt"
	"strings"
	"time"

	"github.com/apache/pulsar-client-go/pulsar/log"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// queueLog is a client's logger that signals when a broker has queued a producer for exclusive access. Neither the
// client's API nor the topic's statistics show that.
type queueLog struct {
	log.Logger
	queued chan struct{}
}

func (l queueLog) SubLogger(log.Fields) log.Logger { return l }

func (l queueLog) Debugf(format string, args ...any) {
	if strings.HasPrefix(format, "Received command") && strings.Contains(fmt.Sprint(args[0]), "producer_ready:false") {
		select {
		case l.queued <- struct{}{}:
		default:
		}
	}
}

// awaitQueued starts the creation of a producer, and returns when the broker has queued, admitted or refused it.
func (s *session) awaitQueued(call harness.Call, p *producer, create func()) []string {
	select {
	case <-s.queued: // an earlier producer has reconnected
	default:
	}
	go create()
	select {
	case <-s.queued:
		return nil
	case <-p.ready:
		return nil
	case <-time.After(operationTimeout):
	case <-call.Context.Done():
	}
	return []string{"no answer"}
}
