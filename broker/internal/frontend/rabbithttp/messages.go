package rabbithttp

import (
	"context"
	"encoding/base64"
	"time"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// One request gets messages until it has either limit.
const getCountMax, getBytesMax = 1000, 4 << 20

func publishMessage(q *request) (any, error) {
	var body struct {
		Key        *string `json:"routing_key"`
		Payload    *string
		Encoding   string `json:"payload_encoding"`
		Properties mqadmin.Table
	}
	limit := q.server.host.MaxMessageBytes
	err := q.decode(&body, 2*limit)
	if err != nil {
		return nil, err
	}
	if body.Key == nil || body.Payload == nil || body.Encoding != "string" && body.Encoding != "base64" {
		return nil, badRequest("a message needs a routing_key, a payload, and the payload_encoding string or base64")
	}
	m := &mq.Message{Exchange: q.exchange().Name, RoutingKey: *body.Key, Body: []byte(*body.Payload)}
	if body.Encoding == "base64" {
		if m.Body, err = base64.StdEncoding.DecodeString(*body.Payload); err != nil {
			return nil, badRequest("payload: %v", err)
		}
	}
	if len(m.Body) > limit || len(m.RoutingKey) > mq.MaxName {
		return nil, badRequest("the payload may have %d bytes, and the routing key %d", limit, mq.MaxName)
	}
	if m.Properties, err = parseProperties(body.Properties); err != nil {
		return nil, err
	}
	if m.UserID != "" && m.UserID != q.user() && !q.mayImpersonate() {
		q.server.front.ReportForgedUser(q.in.Caller, m.UserID)
		return nil, badRequest("user_id is %q, but the user is %q", m.UserID, q.user())
	}
	routed, err := q.Admin.Publish(q.ctx, q.vhost, m)
	return object{"routed": routed}, err
}

func (q *request) mayImpersonate() bool {
	me, err := q.Identify(q.ctx, q.user())
	return err == nil && me.Impersonates()
}

// connect registers the request as a connection, which can own messages and queues. The caller closes it.
func (q *request) connect() (mq.Connection, error) {
	info := mq.ConnectionInfo{User: q.user(), Protocol: "HTTP", Peer: q.RemoteAddr, Since: time.Now(),
		Local: server.ConnOf(q.Request).LocalAddr().String()}
	var cancel context.CancelFunc
	q.ctx, cancel = context.WithCancel(q.ctx)
	return mqadmin.Retry(q.ctx, q.Admin, mq.OpOpenConnection, mq.Topology.OpenConnection, mq.ConnectionRequest{
		VHost: q.vhost, Describe: func() mq.ConnectionInfo { return info }, Disconnect: func(string) { cancel() },
		Uncounted: true,
	})
}

// ackModes use Return to requeue, so that looking at a message does not bring it closer to its delivery limit.
var ackModes = map[string]mq.Verb{
	"ack_requeue_true": mq.Return, "reject_requeue_true": mq.Requeue,
	"ack_requeue_false": mq.Ack, "reject_requeue_false": mq.Reject,
}

func getMessages(q *request) (any, error) {
	var body struct {
		Count, Truncate   mqadmin.Int
		AckMode, Encoding string
	}
	if err := q.decode(&body, 0); err != nil {
		return nil, err
	}
	verb := ackModes[body.AckMode]
	if verb == 0 || body.Count < 1 || body.Encoding != "auto" && body.Encoding != "base64" {
		return nil, badRequest("give a count, the encoding auto or base64, and the ackmode ack_requeue_true, " +
			"ack_requeue_false, reject_requeue_true or reject_requeue_false")
	}
	taken, err := q.take(int(min(body.Count, getCountMax)), verb)
	return mqadmin.Map(taken, func(got mq.Got) object {
		m, payload := got.Message, got.Message.Body
		if body.Truncate > 0 {
			payload = payload[:min(int64(len(payload)), int64(body.Truncate))]
		}
		o := object{"exchange": m.Exchange, "routing_key": m.RoutingKey, "redelivered": got.Count > 1,
			"message_count": got.Ready, "properties": propertiesJSON(got.Delivery), "payload_bytes": len(m.Body),
			"payload": payload, "payload_encoding": "base64"}
		if body.Encoding == "auto" && utf8.Valid(payload) || len(payload) == 0 {
			o["payload"], o["payload_encoding"] = string(payload), "string"
		}
		return o
	}), err
}

// take gets and settles messages. Once it has settled any, it returns them even if the outcome is unknown: the caller
// may then see a message twice, but loses none.
func (q *request) take(count int, verb mq.Verb) (taken []mq.Got, err error) {
	conn, err := q.connect()
	if err != nil {
		return nil, err
	}
	defer conn.Close() // requeues the messages after an error
	for bytes := 0; len(taken) < count && bytes < getBytesMax; {
		got, err := ops.Invoke(q.ctx, q.Broker, mq.OpGetMessage, mq.Consuming.GetMessage,
			mq.GetMessage{Queue: q.name(), Owner: conn.Owner(), NoAck: verb == mq.Ack})
		if err != nil {
			return nil, err
		}
		if got.Message == nil {
			break
		}
		taken = append(taken, got)
		bytes += got.Size
		if err := q.in.Reserve(q.ctx, int64(got.Size)); err != nil {
			break
		}
	}
	tokens := map[mq.Settler][]mq.Token{}
	for _, got := range taken {
		tokens[got.Settler] = append(tokens[got.Settler], got.Token)
	}
	for settler, tokens := range tokens {
		settler.Settle(verb, tokens...)
		_ = settler.Flush(q.ctx)
	}
	return taken, nil
}
