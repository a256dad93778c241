package queueadmin

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/proto/record"
)

const sourceHeader = api.DeadHeaders + "queue"

// Source returns the queue that a dead letter claims to come from, or "" if the message is no dead letter.
func Source(d *api.Delivery) string {
	if m := amqpLetter(d); m != nil {
		return m.DeathQueue()
	}
	name, _ := d.Header(sourceHeader)
	return string(name)
}

// Reason returns why a dead letter claims to have failed, or "" if the message gives no reason.
func Reason(d *api.Delivery) string {
	if m := amqpLetter(d); m != nil {
		death := m.Headers[mq.DeathHeader].([]any)[0].(mq.Table) // amqpLetter has found a queue in it
		reason, _ := death["reason"].(string)
		return reason
	}
	reason, found := d.Header(api.DeadHeaders + "reason")
	if !found {
		reason, _ = d.Header(api.ShareDeadHeaders + "message")
	}
	return string(reason)
}

// Failed reports whether a message is a dead letter for another reason than its expiry. Applications let messages
// expire into a queue in order to delay them.
func Failed(d *api.Delivery) bool { return Source(d) != "" && Reason(d) != string(mq.Expired) }

// OnlyExpired reports whether a message is a dead letter that has never failed, not even before its last expiry.
func OnlyExpired(d *api.Delivery) bool {
	m := amqpLetter(d)
	if m == nil {
		return Source(d) != "" && !Failed(d)
	}
	return !slices.ContainsFunc(m.Headers[mq.DeathHeader].([]any), func(entry any) bool {
		death, _ := entry.(mq.Table)
		reason, _ := death["reason"].(string)
		return reason != string(mq.Expired)
	})
}

// SourceDeliveries returns how often a dead letter claims to have been delivered by its source queue, or 0 if it does
// not say. A dead-letter exchange records no such count.
func SourceDeliveries(d *api.Delivery) int {
	if amqpLetter(d) != nil {
		return 0
	}
	text, found := d.Header(api.DeadHeaders + "deliveries")
	if !found {
		text, _ = d.Header(api.ShareDeadHeaders + "delivery.count")
	}
	n, err := strconv.ParseUint(string(text), 10, 31)
	if err != nil {
		return 0
	}
	return int(n)
}

// SourceError means that a dead letter may be forged. The caller can add Topic to RedriveRequest.Allowed.
type SourceError struct{ Topic string }

func (e *SourceError) Error() string {
	return fmt.Sprintf("the message claims to come from %.255q, whose settings do not name this dead-letter queue or "+
		"cannot be read: allow that topic to redrive it", e.Topic)
}

// send sends a dead letter as a new message, without the dead-letter headers and without its old due time.
func (r *Redrive) send(ctx context.Context, d *api.Delivery) error {
	if m := amqpLetter(d); m != nil {
		return r.publish(ctx, d, m)
	}
	to, err := r.destination(ctx, d)
	if err != nil {
		return err
	}
	headers := slices.DeleteFunc(slices.Clone(d.Headers), func(h record.HeaderField) bool {
		return strings.HasPrefix(h.Key, api.DeadHeaders) || h.Key == record.DueHeader || h.Key == api.DelayHeader
	})
	for i, h := range headers {
		if h.Key == api.MessageIDHeader {
			headers[i].Value = r.newID(d, h.Value)
		}
	}
	// The original message may have fitted only because its producer compressed it.
	sent, err := ops.Send(ctx, r.b, to, []api.Message{{Key: d.Key, Value: d.Value, Headers: headers}},
		ops.SendOptions{CompressToFit: true})
	if err != nil {
		return err
	}
	return sent[0].Err
}

// newID derives the UUID of a redriven message from its dead letter. If a failure has the letter sent twice, workers
// can recognise the duplicate by its ID.
func (r *Redrive) newID(d *api.Delivery, old []byte) []byte {
	id := sha256.Sum256(fmt.Appendf(nil, "%x/%s/%d/%d", old, r.req.From.Queue, d.Partition, d.Offset))
	id[6], id[8] = id[6]&0x0F|0x40, id[8]&0x3F|0x80 // version and variant
	return id[:16]
}

// destination trusts the request, but not the message: anyone who can write to the queue can forge its source.
func (r *Redrive) destination(ctx context.Context, d *api.Delivery) (string, error) {
	if r.req.To != "" {
		return r.req.To, nil
	}
	to := Source(d)
	if to == "" {
		return "", r.refuse(d, fmt.Errorf("there is no header %s or %s, so the source queue is unknown", sourceHeader,
			mq.DeathHeader))
	}
	if name, ok := d.Header(api.DeadHeaders + "subscription"); ok {
		q, err := r.b.DescribeQueue(ctx, string(name)) // most subscriptions are no queues
		if err != nil && api.CodeOf(err).Retriable() && api.CodeOf(err) != api.CodeUnknownTopicOrPartition {
			return "", err
		}
		if err == nil && q.Topic == to {
			return "", r.refuse(d, errSubscription(q.Name))
		}
	}
	if to == r.req.From.Queue || slices.Contains(r.req.Allowed, to) {
		return to, nil
	}
	if ok, err := api.MayGoBack(ctx, r.b, r.req.From.Queue, to); ok || err != nil {
		return to, err
	}
	// A topic that is no queue can name a dead-letter queue for its subscriptions.
	t, err := r.b.DescribeTopic(ctx, to)
	if err != nil || slices.ContainsFunc(t.Settings, func(s api.TopicSetting) bool {
		return s.Key == deadLetterSetting && s.Value == r.req.From.Queue
	}) {
		return to, err
	}
	return "", r.refuse(d, &SourceError{to})
}

// refuse returns the error for a message that has to stay.
func (r *Redrive) refuse(d *api.Delivery, reason error) error {
	return api.Errorf(api.CodePolicyViolation, "%s/%d, offset %d: %w", r.req.From.Queue, d.Partition, d.Offset, reason)
}
