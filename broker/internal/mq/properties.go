package mq

import (
	"encoding/binary"
	"errors"
)

// The bits of Properties.Present.
const (
	HasContentType uint16 = 0x8000 >> iota
	HasContentEncoding
	HasHeaders
	HasDeliveryMode
	HasPriority
	HasCorrelationID
	HasReplyTo
	HasExpiration
	HasMessageID
	HasTimestamp
	HasType
	HasUserID
	HasAppID
	HasClusterID
)

// The values of DeliveryMode. A persistent message is meant to survive a restart.
const (
	Transient  = 1
	Persistent = 2
)

// AppendProperties appends the property flags and the property list of an AMQP 0-9-1 content header.
func AppendProperties(dst []byte, p *Properties) []byte {
	start := len(dst)
	dst = append(dst, 0, 0)
	flags := p.Present &^ (HasExpiration | (HasClusterID - 1)) // an empty expiration is invalid
	has := func(flag uint16, set bool) bool {
		if set {
			flags |= flag
		}
		return flags&flag != 0
	}
	short := func(flag uint16, s string) {
		if has(flag, s != "") {
			dst = AppendShort(dst, s)
		}
	}
	short(HasContentType, p.ContentType)
	short(HasContentEncoding, p.ContentEncoding)
	if has(HasHeaders, len(p.Headers) > 0) {
		dst = AppendTable(dst, p.Headers)
	}
	if has(HasDeliveryMode, p.DeliveryMode != 0) {
		dst = append(dst, p.DeliveryMode)
	}
	if has(HasPriority, p.Priority != 0) {
		dst = append(dst, p.Priority)
	}
	short(HasCorrelationID, p.CorrelationID)
	short(HasReplyTo, p.ReplyTo)
	short(HasExpiration, p.Expiration)
	short(HasMessageID, p.MessageID)
	if has(HasTimestamp, p.Timestamp != 0) {
		dst = binary.BigEndian.AppendUint64(dst, uint64(p.Timestamp))
	}
	short(HasType, p.Type)
	short(HasUserID, p.UserID)
	short(HasAppID, p.AppID)
	short(HasClusterID, p.ClusterID)
	binary.BigEndian.PutUint16(dst[start:], flags)
	return dst
}

// Properties reads what AppendProperties writes.
func (r *Reader) Properties() (p Properties) {
	if p.Present = r.Uint16(); p.Present&(HasClusterID-1) != 0 {
		r.fail(errors.New("unknown property flags"))
	}
	short := func(flag uint16) string {
		if p.Present&flag == 0 {
			return ""
		}
		return r.Short()
	}
	p.ContentType, p.ContentEncoding = short(HasContentType), short(HasContentEncoding)
	if p.Present&HasHeaders != 0 {
		p.Headers = r.Table()
	}
	if p.Present&HasDeliveryMode != 0 {
		p.DeliveryMode = r.Uint8()
	}
	if p.Present&HasPriority != 0 {
		p.Priority = r.Uint8()
	}
	p.CorrelationID, p.ReplyTo = short(HasCorrelationID), short(HasReplyTo)
	p.Expiration, p.MessageID = short(HasExpiration), short(HasMessageID)
	if p.Present&HasTimestamp != 0 {
		p.Timestamp = Timestamp(r.Uint64())
	}
	p.Type, p.UserID, p.AppID, p.ClusterID = short(HasType), short(HasUserID), short(HasAppID), short(HasClusterID)
	return p
}
