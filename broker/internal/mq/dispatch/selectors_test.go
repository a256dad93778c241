package dispatch_test

import (
	"strconv"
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

func TestSelectorIsEvaluatedAgainWhenOthersLeave(t *testing.T) {
	t.Parallel()
	c := connect(t, start(t, 1), 1)
	for _, durable := range []bool{false, true} {
		q := named("durable-" + strconv.FormatBool(durable))
		c.declare(mq.QueueDefinition{Name: q, Durable: durable})
		var others []*reader
		for n := range 63 {
			others = append(others, c.consume(q, mq.ConsumerInfo{Selector: "n = " + strconv.Itoa(100+n)}))
		}
		r := c.consume(q, mq.ConsumerInfo{Selector: "text LIKE '%" + strings.Repeat("a", 1000) + "b'"})
		costly, cheap := message(1, 4, mq.JMS{}), message(2, 4, mq.JMS{})
		costly.Headers["text"] = strings.Repeat("a", 6000) + "b" // needs more than 1/64 of the steps
		cheap.Headers["text"] = strings.Repeat("a", 1000) + "b"
		c.send(q, costly, cheap)
		r.expect(1, 2)
		for _, other := range others {
			must(t, other.Cancel(t.Context()))
		}
		r.expect(1, 1)
	}
}
