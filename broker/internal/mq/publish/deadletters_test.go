package publish

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

func TestUnroutableCopies(t *testing.T) {
	queue := letter{Destination: mq.Destination{Queue: &mq.Queue{}}}
	stream := letter{Destination: mq.Destination{Queue: &mq.Queue{Stream: true}}}
	bridged := letter{Destination: mq.Destination{Queue: &mq.Queue{}, Copy: struct{ mq.BridgeCopy }{}}}
	for code, want := range map[api.Code][3]bool{
		api.CodeMessageTooLarge: {false, true, true},
		api.CodeInvalidRecord:   {false, true, true},
		api.CodePolicyViolation: {false, true, true},
		api.CodeInternal:        {false, false, true},
		api.CodeProducerFenced:  {false, false, true},
		api.CodeNotLeader:       {},
		api.CodeShuttingDown:    {},
	} {
		err := api.Errorf(code, "failed")
		if got := [3]bool{queue.unroutable(err), stream.unroutable(err), bridged.unroutable(err)}; got != want {
			t.Errorf("%v: %v for a queue, a stream and the bridge, want %v", code, got, want)
		}
	}
}
