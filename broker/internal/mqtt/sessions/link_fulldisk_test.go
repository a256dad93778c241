package sessions

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
)

func TestFullDiskQueuesNoMessage(t *testing.T) {
	l := &link{ctx: t.Context()}
	l.failWaiting(nil)
	var refusal error
	l.stage(1, &state.Publish{Message: &mqtt.Message{Topic: "t"}}, func(err error) { refusal = err })
	if !isDiskFull(refusal) || !willBeRepeated(refusal) || len(l.queue) > 0 {
		t.Errorf("got %v, and %d queued commands", refusal, len(l.queue))
	}
}
