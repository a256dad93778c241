package console

import (
	"cmp"
	"fmt"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
)

// messageLinks lead from a row of a queue's messages to its record, and to the connection that holds it.
type messageLinks struct {
	Record, Connection, Address string
}

// heldUntilSettled reports whether a message has a lock that does not expire, as AMQP, JMS and STOMP consumers take.
func heldUntilSettled(m *api.Delivery) bool {
	return m.Locked && time.Until(m.Until) > 2*api.MaxLock
}

// linkMessages completes the rows of a queue's messages, one for each of list. It names the consumers that hold them.
func linkMessages(q *request, ref api.QueueRef, list []api.Delivery, rows []messageRow) {
	req := readers.HoldersRequest{Topic: ref.Queue, Subscription: ref.Subscription}
	var held []*messageRow
	for i := range list {
		m := &list[i]
		rows[i].Links.Record = recordLink(ref.Queue, m.Partition, m.Offset)
		if !heldUntilSettled(m) {
			continue
		}
		rows[i].State = "locked until it is settled"
		if len(held) < readers.AskedMax {
			req.Tokens, held = append(req.Tokens, m.Token), append(held, &rows[i])
		}
	}
	if len(held) == 0 {
		return
	}
	holders, _ := readers.HoldersOf(q.Context(), q.broker.(api.Broker), req) // without them, the rows keep their state
	for i, h := range holders {
		if h.SinceMs == 0 {
			continue
		}
		who := "consumer " + cmp.Or(h.Consumer, "without a tag")
		if h.User != "" {
			who += " of user " + h.User
		}
		held[i].State, held[i].HeldMs = fmt.Sprintf("held by %s for %s", who, ageOf(h.SinceMs)), h.SinceMs
		held[i].Links.Connection, held[i].Links.Address = connectionLink(h.Address), h.Address
	}
}
