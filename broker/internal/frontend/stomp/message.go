package stomp

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
	"github.com/flotilla-log/flotilla/broker/properties"
)

// originalHeader is an ordinary property in a SEND frame.
const originalHeader = "original-destination"

// reserved reports whether a header belongs to the protocol, and so is no message property.
func reserved(header string) bool {
	switch header {
	case "ack", "browser", "content-encoding", "content-length", "content-type", "correlation-id",
		"destination", "expires", "message-id", "persistent", "priority", "receipt", "redelivered", "reply-to",
		"subscription", "timestamp", "transaction", "type", "JMSXDeliveryCount", "JMSXGroupID", "JMSXGroupSeq",
		"JMSXUserID", "":
		return true
	}
	return false
}

func (c *conn) send(f *frame) error {
	t, err := c.transactionOf(f)
	if err != nil {
		return err
	}
	m, err := toMessage(f, c.now().UnixMilli())
	if err != nil {
		return err
	}
	if user := f.headers["user-id"]; user != "" && c.Authenticated() { // RabbitMQ's header
		if user != c.User() {
			c.ReportForgedUser(user)
			return jms.Errorf(jms.Forbidden, "user-id is not the authenticated user, %q", c.User())
		}
		m.UserID = user
	}
	if m.Destination, err = c.resolve(f.headers["destination"]); err != nil {
		return err
	}
	if to := f.headers["reply-to"]; to != "" {
		if m.ReplyTo, err = c.resolve(to); err != nil {
			return err
		}
	}
	var tx *jms.Tx
	if t != nil {
		tx = t.Tx
	}
	m.Receipt, m.Awaited = f.headers["receipt"]
	var refusal error
	m.Tolerates = func(err error) bool {
		if !survives(f, err) {
			return false
		}
		refusal = err
		return true
	}
	c.Send(m, tx, nil)
	return cmp.Or(context.Cause(c.Context()), refusal)
}

func toMessage(f *frame, now int64) (*jms.Message, error) {
	h := f.headers
	m := &jms.Message{
		CorrelationID: h["correlation-id"], Type: h["type"], ContentType: h["content-type"],
		ContentEncoding: h["content-encoding"], GroupID: h["JMSXGroupID"], Persistent: f.flag("persistent"),
		Priority: jms.DefaultPriority, Timestamp: now, Body: f.body, Options: queueOptions(f),
	}
	kind := strings.ToLower(h["amq-msg-type"])
	if (kind == "text" || kind == "" && h["content-length"] == "") && utf8.Valid(f.body) {
		m.BodyType = jms.TextBody
	}
	for name, value := range h {
		if reserved(name) {
			continue
		}
		if m.Properties == nil {
			m.Properties = mq.Table{}
		}
		m.Properties[name] = value
	}
	transformSent(m, f)
	if ttl := h["expiration"]; ttl != "" && mq.ValidExpiration(ttl) { // RabbitMQ's header
		ms, _ := strconv.ParseInt(ttl, 10, 64)
		m.Expiration = now + ms
	}
	return m, cmp.Or(number(f, &m.Priority, 0, math.MaxUint8, "priority"),
		number(f, &m.Expiration, 0, math.MaxInt64, "expires"), number(f, &m.Timestamp, 0, math.MaxInt64, "timestamp"),
		number(f, &m.GroupSequence, math.MinInt32, math.MaxInt32, "JMSXGroupSeq"))
}

// writeMessage completes a MESSAGE frame.
func (c *conn) writeMessage(e *encoder, d *jms.Delivery, transformation string) {
	m := transformed(d.Message, transformation)
	body, contentType := m.Body, m.ContentType
	switch m.BodyType {
	case jms.MapBody:
		body, contentType = mq.Text(mq.Table(m.Map)), "application/json"
	case jms.StreamBody:
		body, contentType = mq.Text(m.Stream), "application/json"
	}
	if m.NativeFormat != "" && contentType == "application/octet-stream" { // Qpid JMS gives it to each bytes message
		contentType = ""
	}
	if m.BodyType != jms.TextBody && m.BodyType != jms.NoBody || bytes.IndexByte(body, 0) >= 0 {
		e.number("content-length", int64(len(body)))
	}
	e.header("destination", c.format(m.Destination)).number("timestamp", m.Timestamp).number("expires", m.Expiration).
		number("priority", int64(m.Priority)).optional("content-type", contentType).
		optional("content-encoding", m.ContentEncoding).optional("correlation-id", m.CorrelationID).
		optional("reply-to", c.format(m.ReplyTo)).optional("type", m.Type).optional("JMSXUserID", m.UserID)
	if m.Properties[originalHeader] == nil {
		e.optional(originalHeader, c.format(m.OriginalDestination))
	}
	if m.Persistent {
		e.header("persistent", "true")
	}
	if d.Count > 1 {
		e.header("redelivered", "true").number("JMSXDeliveryCount", int64(d.Count))
	}
	if m.GroupID != "" {
		e.header("JMSXGroupID", m.GroupID).number("JMSXGroupSeq", int64(m.GroupSequence))
	}
	e.properties(m)
	c.Write(e.head(), body, frameEnd)
}

// properties appends a message's properties to its other headers. Those of another protocol's message are limited to
// what a client can send in one frame.
func (e *encoder) properties(m *jms.Message) {
	if !m.Foreign {
		for name, value := range m.Properties {
			if !reserved(name) {
				e.header(name, string(mq.Text(value)))
			}
		}
		return
	}
	const protocolHeadersMax, spareBytes = 32, 64 // the spare bytes are for the count and the end of the head
	written, omitted := 0, 0
	for _, name := range slices.Sorted(maps.Keys(m.Properties)) {
		if reserved(name) {
			continue
		}
		start := len(e.b)
		e.header(name, string(mq.Text(m.Properties[name])))
		if written < headersMax-protocolHeadersMax && len(e.b) <= headBytesMax-spareBytes {
			written++
		} else {
			e.b, omitted = e.b[:start], omitted+1
		}
	}
	if omitted > 0 {
		e.number(properties.OmittedHeader, int64(omitted))
	}
}
