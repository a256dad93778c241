package rabbithttp

import (
	"maps"
	"math"
	"strconv"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
)

func textProperties(p *mq.Properties) map[string]*string {
	return map[string]*string{
		"content_type": &p.ContentType, "content_encoding": &p.ContentEncoding, "correlation_id": &p.CorrelationID,
		"reply_to": &p.ReplyTo, "expiration": &p.Expiration, "message_id": &p.MessageID, "type": &p.Type,
		"user_id": &p.UserID, "app_id": &p.AppID, "cluster_id": &p.ClusterID,
	}
}

// presence has the flag of each property that can be present although it is empty or zero.
var presence = map[string]uint16{
	"content_type": mq.HasContentType, "content_encoding": mq.HasContentEncoding, "headers": mq.HasHeaders,
	"delivery_mode": mq.HasDeliveryMode, "priority": mq.HasPriority, "correlation_id": mq.HasCorrelationID,
	"reply_to": mq.HasReplyTo, "message_id": mq.HasMessageID, "timestamp": mq.HasTimestamp, "type": mq.HasType,
	"app_id": mq.HasAppID, "cluster_id": mq.HasClusterID,
}

// parseProperties ignores unknown keys, as RabbitMQ does.
func parseProperties(t mqadmin.Table) (p mq.Properties, err error) {
	for key, field := range textProperties(&p) {
		var ok bool
		if *field, ok = t[key].(string); !ok && t[key] != nil || len(*field) > mq.MaxName {
			return p, badRequest("the property %s must be a string of at most %d bytes", key, mq.MaxName)
		}
	}
	if _, err := strconv.ParseUint(p.Expiration, 10, 38); err != nil && p.Expiration != "" {
		return p, badRequest("invalid expiration %q: give a number of milliseconds", p.Expiration)
	}
	p.Headers, _ = t["headers"].(mq.Table)
	if list, isList := t["headers"].([]any); p.Headers == nil && t["headers"] != nil && (!isList || len(list) > 0) {
		return p, badRequest("the property headers must be an object")
	}
	for _, key := range []string{"CC", "BCC"} {
		if _, ok := p.Headers[key].([]any); !ok && p.Headers[key] != nil {
			return p, badRequest("the header %s must be a list", key)
		}
	}
	number := func(key string, limit int64) int64 {
		n, ok := t[key].(int64)
		if !ok && t[key] != nil || n < 0 || n > limit {
			err = badRequest("the property %s must be an integer from 0 to %d", key, limit)
		}
		return n
	}
	p.DeliveryMode, p.Priority = uint8(number("delivery_mode", 2)), uint8(number("priority", math.MaxUint8))
	p.Timestamp = mq.Timestamp(number("timestamp", math.MaxInt64))
	for key, flag := range presence {
		if t[key] != nil {
			p.Present |= flag
		}
	}
	return p, err
}

func propertiesJSON(d mq.Delivery) object {
	p := d.Message.Properties
	if d.Counted {
		p.Headers = mq.Table{}
		maps.Copy(p.Headers, d.Message.Headers)
		p.Headers["x-delivery-count"] = int64(d.Count - 1)
	}
	o := object{}
	for key, field := range textProperties(&p) {
		if *field != "" || p.Present&presence[key] != 0 {
			o[key] = *field
		}
	}
	for key, n := range map[string]uint64{
		"delivery_mode": uint64(p.DeliveryMode), "priority": uint64(p.Priority), "timestamp": uint64(p.Timestamp),
	} {
		if n != 0 || p.Present&presence[key] != 0 {
			o[key] = n
		}
	}
	if len(p.Headers) > 0 || p.Present&mq.HasHeaders != 0 {
		o["headers"] = mqadmin.Table(p.Headers)
	}
	return o
}
