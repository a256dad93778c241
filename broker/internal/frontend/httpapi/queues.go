package httpapi

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"fmt"
	"maps"
	"net/http"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	lockMsMax  = int64(api.MaxLock / time.Millisecond)
	delayMsMax = int64(366 * 24 * time.Hour / time.Millisecond)
)

var (
	settlementFields = []string{"token", "action", "delay_ms", "lock_ms", "reason"}
	actions          = map[string]api.SettleVerb{"": api.SettleAccept, "accept": api.SettleAccept,
		"release": api.SettleRelease, "reject": api.SettleReject, "extend": api.SettleExtend}
)

func (q *request) queue() api.QueueRef {
	return api.QueueRef{Queue: q.PathValue("queue"), Subscription: q.query.Get("subscription")}
}

func (q *request) sendMessages() error {
	var messages []api.Message
	var starts []int
	valuesOnly, headers := q.valuesOnly(), 0
	text, err := q.items(bodyBytesMax, api.MaxReceive, func(it *item) (err error) {
		m := api.Message{Value: it.raw}
		if !valuesOnly {
			m, err = parseMessage(it, q.server.host.Now())
		}
		if headers += len(m.Headers); headers > recordsMax {
			return refuse(http.StatusRequestEntityTooLarge, "the limit is %d per request", recordsMax).in("headers")
		}
		messages, starts = append(messages, m), append(starts, it.at)
		return err
	})
	if err != nil {
		return err
	}
	sent, err := q.broker.SendMessages(q.ctx, q.queue().Queue, messages)
	if err != nil {
		return err
	}
	var refusal *problem
	stored, list := 0, make([]object, len(sent))
	for i, m := range sent {
		if list[i] = outcome(m.Partition, m.Offset, m.Err); m.Err == nil {
			stored++
			continue
		}
		if statusOf(api.CodeOf(m.Err)) >= http.StatusInternalServerError && api.CodeOf(m.Err) != api.CodeStorageFull {
			list[i]["status"] = "unknown" // SendMessages does not tell whether the leader got the message
		}
		if refusal == nil {
			refusal, _ = recordProblem(m.Err)
			refusal = refusal.of(text, i, starts[i])
		}
	}
	return q.report(object{"stored": stored, "results": list}, refusal)
}

// report answers a request whose items succeed or fail one by one.
func (q *request) report(results object, first *problem) error {
	if first == nil {
		return q.reply(http.StatusOK, results)
	}
	maps.Copy(first.more, results)
	return first
}

func parseMessage(it *item, now time.Time) (api.Message, error) {
	f := it.fields(messageFields)
	r := f.content()
	if ms := f.number("delay_ms", -1, 0, delayMsMax); ms >= 0 {
		r.Headers = append(r.Headers, record.Due(now.Add(time.Duration(ms)*time.Millisecond)))
	}
	if n := f.number("priority", -1, 0, record.PriorityMax); n >= 0 {
		r.Headers = append(r.Headers, record.Priority(int(n)))
	}
	if id := f.text("dedup_id"); id != nil {
		r.Headers = append(r.Headers, record.HeaderField{Key: record.DedupHeader, Value: id})
	}
	return api.Message{Key: r.Key, Value: r.Value, Headers: r.Headers}, f.err
}

func (q *request) receiveMessages() error {
	shown, req := q.encoding(), api.ReceiveRequest{QueueRef: q.queue(), Max: int(q.number("max", 1, 1, api.MaxReceive)),
		Wait: q.millis("wait_ms", waitMsMax), Lock: q.millis("lock_ms", lockMsMax)}
	// The server notices a client that leaves only once the body is read.
	text, err := q.body(server.SmallRequest - 1)
	if err = cmp.Or(q.queryErr, err); err != nil {
		return err
	} else if len(bytes.Trim(text, "{} \r\n")) > 0 {
		return invalid("", "this call takes no body: put its parameters in the URL")
	}
	ctx, cancel := q.waiting()
	defer cancel()
	ctx, memory := q.server.front.Deliveries.BeginEncoded(ctx, 0)
	defer memory.Close()
	messages, err := q.broker.ReceiveMessages(ctx, req)
	if err != nil {
		return err
	}
	b := []byte(`{"messages":[`)
	for _, m := range messages {
		b = fmt.Appendf(comma(b), `{"token":"%x","deliveries":%d,"locked_until":%d,`, m.Token, m.Count, m.Until.UnixMilli())
		b = append(shown.appendRecord(b, m.Partition, &m.Record), '}')
	}
	for i := range messages {
		messages[i].Record = record.Record{} // returning a message takes only its token
	}
	sent := q.deliver(memory, append(b, "]}\n"...))
	if !sent {
		api.ReturnMessages(q.ctx, q.broker, req.QueueRef, messages)
	}
	return nil
}

func (q *request) settleMessages() error {
	var settlements []api.Settlement
	var starts []int
	text, err := q.items(settingsBytesMax, api.MaxReceive, func(it *item) error {
		s, err := parseSettlement(it)
		settlements, starts = append(settlements, s), append(starts, it.at)
		return err
	})
	if err != nil {
		return err
	}
	errs, err := q.broker.SettleMessages(q.ctx, q.queue(), settlements)
	if err != nil {
		return err
	}
	var refusal *problem
	list := make([]object, len(errs))
	for i, err := range errs {
		if list[i] = (object{"status": "settled"}); err == nil {
			continue
		}
		p := problemOf(err)
		if list[i] = (object{"status": "failed", "code": p.code, "detail": p.detail}); p.retriable() {
			list[i]["status"] = "unknown"
		}
		if refusal == nil {
			refusal = p.of(text, i, starts[i])
		}
	}
	return q.report(object{"results": list}, refusal)
}

func parseSettlement(it *item) (api.Settlement, error) {
	f := it.fields(settlementFields)
	token, err := hex.AppendDecode(nil, f.text("token"))
	if err != nil || len(token) != api.MessageTokenBytes {
		f.refuse("token", "must be the token of a received message")
	}
	s := api.Settlement{Token: token, Verb: actions[string(f.text("action"))], Reason: string(f.text("reason")),
		Delay: time.Duration(f.number("delay_ms", -1, 0, lockMsMax)) * time.Millisecond,
		Lock:  time.Duration(f.number("lock_ms", 0, 0, lockMsMax)) * time.Millisecond}
	if s.Verb == 0 {
		f.refuse("action", "must be accept, release, reject or extend")
	}
	return s, f.err
}
