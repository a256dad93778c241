package jms

import (
	"cmp"
	"maps"
	"strconv"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// The properties of ActiveMQ's scheduler. Times are in ms.
const (
	delayProperty  = "AMQ_SCHEDULED_DELAY"
	periodProperty = "AMQ_SCHEDULED_PERIOD"
	repeatProperty = "AMQ_SCHEDULED_REPEAT"
	cronProperty   = "AMQ_SCHEDULED_CRON"
	// JobProperty marks a message that the scheduler has sent. The other properties have no effect beside it.
	JobProperty = "scheduledJobId"
)

// repeatMax is ActiveMQ's default limit on repeatProperty.
const repeatMax = 1000

// schedule says when the copies of a message are due. The zero value sends one at once.
type schedule struct {
	job     string
	firstAt int64 // Unix ms
	period  int64
	repeat  int64
	// byProperties is false for the delivery delay of JMS, whose time to live starts with the send.
	byProperties bool
}

// scheduleOf reads the scheduler's properties and the delivery time.
func (c *Conn) scheduleOf(m *Message, now int64) (s schedule, err error) {
	p := m.Properties
	asked := p[JobProperty] == nil && (p[delayProperty] != nil || p[periodProperty] != nil || p[cronProperty] != nil)
	if !asked && m.DeliveryTime <= now {
		return s, nil
	}
	s.job, s.firstAt = c.newID(), m.DeliveryTime
	if !asked {
		return s, nil
	}
	if len(mq.Text(p[cronProperty])) > 0 {
		return s, Errorf(Unsupported, "the property %s is not supported", cronProperty)
	}
	number := func(name string) int64 {
		text := cmp.Or(string(mq.Text(p[name])), "0")
		if !mq.ValidExpiration(text) {
			err = Errorf(Invalid, "the property %s must be a number, from 0 to 10 years in milliseconds", name)
		}
		n, _ := strconv.ParseInt(text, 10, 64)
		return n
	}
	s.byProperties = true
	s.period, s.repeat = number(periodProperty), number(repeatProperty)
	if delay := cmp.Or(number(delayProperty), s.period); delay > 0 || s.firstAt < now {
		s.firstAt = now + delay
	}
	if err == nil && s.repeat > repeatMax {
		err = Errorf(Invalid, "the property %s may be at most %d", repeatProperty, repeatMax)
	}
	return s, err
}

// copyOf returns the message that is due after n periods. Its time to live starts then.
func (s schedule) copyOf(m Message, n, now int64) Message {
	if s.job == "" {
		return m
	}
	properties := mq.Table{}
	maps.Copy(properties, m.Properties)
	maps.DeleteFunc(properties, func(name string, _ any) bool { return IsScheduling(name) })
	properties[JobProperty] = s.job
	m.Properties, m.DeliveryTime = properties, s.firstAt+n*s.period
	if s.repeat > 0 {
		m.ID = "" // clients discard a message whose ID they have seen
	}
	ttl := m.Expiration - cmp.Or(m.Timestamp, now)
	if s.byProperties && m.Expiration > 0 && m.DeliveryTime+ttl > m.Expiration {
		m.Timestamp, m.Expiration = m.DeliveryTime, m.DeliveryTime+ttl
	}
	return m
}

// IsScheduling reports whether the scheduler removes a property from the messages that it sends.
func IsScheduling(property string) bool {
	return property == delayProperty || property == periodProperty || property == repeatProperty ||
		property == cronProperty
}
