package publish

import (
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

func TestStoredBCCDoesNotRouteDeadLetters(t *testing.T) {
	from := &mq.Queue{Settings: mq.QueueSettings{DeadLetterExchange: new(""), DeadLetterKey: new("checked")}}
	stored := &mq.Message{RoutingKey: "q", Properties: mq.Properties{Headers: mq.Table{"BCC": []any{"unchecked"}}}}
	stored.BCC = []string{"unchecked"}
	dead := routedDeadLetter(deadLetterOf(stored, from, mq.Rejected, time.Unix(1, 0)), from)
	if dead.RoutingKey != "checked" || dead.Headers["BCC"] != nil {
		t.Errorf("the dead letter has the key %q and the headers %v", dead.RoutingKey, dead.Headers)
	}
}
