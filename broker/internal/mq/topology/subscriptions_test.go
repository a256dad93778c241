package topology

import (
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// A stored entry has no arguments, the origin OriginAdopted, and the name and ID of its topic.
func TestStoredSubscriptionEntry(t *testing.T) {
	stored := "\x00\x02\x06orders\x10\x07" + strings.Repeat("\x00", 15)
	e := queueEntry(mq.QueueDefinition{Name: named("billing")}, mq.QueueID{1}, mq.Owner{}, adopted)
	e = withSource(withOrigin(e, mq.OriginAdopted), "orders", mq.QueueID{7})
	if e.Value != stored {
		t.Fatalf("the entry is now %q", e.Value)
	}
	q := readQueue(e, contents(e))
	if q.Subscription != "billing" || q.Topic != "orders" || q.TopicID != (mq.QueueID{7}) || q.ID != (mq.QueueID{1}) {
		t.Fatalf("the queue is %+v", q.Queue)
	}
}
