package dispatch_test

import (
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// Each slow message takes more steps than a home makes with its lock held, so the search is resumed after each.
func TestSlowSelectorsAreBoundedAndKeepTheOrder(t *testing.T) {
	t.Parallel()
	c, q := connect(t, start(t, 1), 1), named("slow")
	c.declare(mq.QueueDefinition{Name: q})
	pattern := strings.Repeat("a", 1000) + "b"
	withText := func(id, filler int, end string) *mq.Message {
		m := message(id, 4, mq.JMS{})
		m.Headers["text"] = strings.Repeat("a", filler) + end
		return m
	}
	const slow, tooSlow = 6000, 200_000
	c.send(q, withText(1, slow, ""), withText(2, slow, "b"), withText(3, tooSlow, "b"), withText(4, slow, ""),
		withText(5, 1000, "b"))
	c.consume(q, mq.ConsumerInfo{Selector: "text LIKE '%" + pattern + "'"}).drain(1, 2, 5)
	c.consume(q, mq.ConsumerInfo{}).drain(1, 1, 3, 4)
}
