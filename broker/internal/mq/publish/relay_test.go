package publish

import (
	"context"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/route"
)

// home has one volatile queue, with room for two bytes.
type home struct {
	mq.Directory
	mq.Homes
	bodies string
}

func (*home) Queue(context.Context, mq.Name) (*mq.Queue, error) {
	return &mq.Queue{ID: mq.QueueID{2}}, nil
}

func (h *home) Enqueue(_ *mq.Queue, arrivals []mq.Arrival) []error {
	if len(h.bodies) == 2 {
		return []error{mq.Refuse(mq.Full, "full")}
	}
	h.bodies += string(arrivals[0].Message.Body)
	return []error{nil}
}

func TestRelayedMessagesArriveOnce(t *testing.T) {
	h := new(home)
	s := New(Config{Route: new(route.Router), Directory: h, Homes: h})
	defer s.Close()
	for _, step := range []struct {
		name           string
		stream, serial uint64
		id             byte
		body, want     string
		failures       int
	}{
		{"first", 7, 1, 2, "a", "a", 0}, {"retry", 7, 1, 2, "a", "a", 0}, {"earlier queue", 7, 2, 1, "b", "a", 0},
		{"late attempt", 7, 1, 2, "a", "a", 0}, {"restarted sender", 8, 1, 2, "c", "ac", 0},
		{"full", 8, 2, 2, "d", "ac", 1}, {"retry when full", 8, 2, 2, "d", "ac", 1},
	} {
		m := relayed{id: mq.QueueID{step.id}, message: mq.AppendMessage(nil, &mq.Message{Body: []byte(step.body)})}
		failures, err := s.onEnqueue(t.Context(), enqueueRequest{1, step.stream, step.serial, []relayed{m}})
		if err != nil || len(failures) != step.failures || h.bodies != step.want {
			t.Fatalf("%s: %q, %v, %v", step.name, h.bodies, failures, err)
		}
	}
}
