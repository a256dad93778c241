package mqadmin

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// publishOutcome is the mq.Publisher of one message.
type publishOutcome chan error

func (o publishOutcome) Stored(_ uint64, err error) { o <- err }
func (publishOutcome) Blocked(string)               {}

// Publish routes one message, and returns when all queues have stored it.
func (a Admin) Publish(ctx context.Context, vhost string, m *mq.Message) (routed bool, err error) {
	stored := make(publishOutcome, 1)
	queues, err := Retry(ctx, a, mq.OpPublish, mq.Publishing.Publish,
		mq.Publish{VHost: vhost, Message: m, Mandatory: true, Confirm: true, Publisher: stored, Sequence: 1})
	if err != nil || queues == 0 {
		return false, err
	}
	select {
	case err := <-stored:
		return true, err
	case <-ctx.Done():
		return true, api.Errorf(api.CodeRequestTimedOut, "the message was not confirmed in time, and may still be stored")
	}
}
