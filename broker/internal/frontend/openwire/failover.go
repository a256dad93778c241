package openwire

import (
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/openwire/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// After a reconnection, the failover transport replays the connection, its temporary destinations, sessions, producers
// and consumers, and the sends of its open transactions. It ignores the responses to these. It then repeats the
// requests that had no response, except for commits, which it reports as rolled back. It replays no acknowledgements.
// In place of an unanswered request for a consumer, a producer or a rollback, it sends an empty Response, which
// ActiveMQ ignores. The answer to the replayed command completes such a request.

// takeoverWait is how long a replayed consumer waits for the earlier connection to release its subscription.
const takeoverWait = 15 * time.Second

// replayable reports whether a command can precede a replayed transaction. No command marks the end of the replay.
func replayable(cmd codec.Command) bool {
	switch cmd := cmd.(type) {
	case *codec.MessageAck, *codec.MessagePull, *codec.ConsumerControl:
		return false
	case *codec.Message:
		return cmd.Transaction.Type != 0
	case *codec.TransactionInfo:
		return cmd.Operation != codec.Commit
	}
	return true
}

// reportIfReplayed also passes an error to the ExceptionListener, if the client may ignore the response.
func (c *conn) reportIfReplayed(err error) error {
	if err != nil && c.replaying {
		c.respond(codec.Header{}, err)
	}
	return err
}

func (c *conn) subscribe(s jms.Subscription, h jms.Handler) (*jms.Consumer, error) {
	for began := time.Now(); ; {
		k, err := c.Subscribe(s, h)
		if !c.replaying || jms.CodeOf(err) != jms.InUse || time.Since(began) > takeoverWait ||
			!server.Pause(c.Context(), 100*time.Millisecond) {
			return k, err
		}
	}
}

// mayLackAcks reports whether acknowledgements of a transaction may have been lost with the earlier connection. To
// commit only its sends would have the application process a message twice.
func (c *conn) mayLackAcks(t *transaction) bool {
	if !t.replayed {
		return false
	}
	anySession := !t.sent && len(t.acks) == 0
	for id, k := range c.consumers {
		if (anySession || id.Session == t.session) && !k.browser && len(t.acks[k]) == 0 {
			return true
		}
	}
	return false
}

// dispatchID chooses the ID by which the client knows a delivery. It needs mu.
//
// A failover client refuses, as poison, an ID that it has seen at the same destination. That is right for the second
// copy of a repeated send, so a first delivery keeps the ID of its OpenWire producer. It would be wrong for a
// redelivery, for dead letters that are copies of one message, and for other protocols' IDs, which need not be unique.
func (c *conn) dispatchID(d *jms.Delivery) codec.MessageID {
	alias := c.aliasID(d.Message.ID)
	id, ok := parseID(d.Message.ID)
	if !ok || c.faultTolerant && (d.Count > 1 || d.Message.Properties[firstDeathQueue] != nil) {
		return alias
	}
	id.BrokerSequence = alias.BrokerSequence
	return id
}
