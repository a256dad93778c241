package publish

import (
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/rate"
)

// countPublished counts a client's message at its exchange, with the number of queues that get it. A message without a
// route is confirmed at once, and receipt.done counts the other confirms.
func countPublished(exchange *rate.Meter, p *mq.Publish, queues int) {
	tally := exchange.Tally()
	tally.Add(rate.Published, 1)
	tally.Add(rate.Routed, queues)
	if queues > 0 {
		return
	}
	if p.Mandatory {
		tally.Add(rate.Returned, 1)
	} else {
		tally.Add(rate.Dropped, 1)
	}
	if p.Confirm {
		tally.Add(rate.Confirmed, 1)
	}
}
