package topology

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// EnsureJMSDeadLetters creates the shared dead-letter queue of JMS if a queue needs it and somebody has deleted it.
// Operators of ActiveMQ delete that queue to empty it, and expect the next dead letter to bring it back.
func (t *Topology) EnsureJMSDeadLetters(ctx context.Context, from *mq.Queue) error {
	key := from.Settings.DeadLetterKey
	if from.Arguments[mq.DropTransientArgument] != true || key == nil || *key != mq.JMSDeadLetterQueue {
		return nil
	}
	definition := mq.JMSDeadLetters(from.Name.VHost)
	_, err := t.Queue(ctx, definition.Name)
	if mq.RefusalOf(err) == mq.NotFound {
		_, err = t.DeclareQueue(ctx, mq.DeclareQueue{QueueDefinition: definition})
	}
	return err
}
