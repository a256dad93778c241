package amqp10

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/amqp10/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// scheduled reports whether the scheduler has removed application properties that the sections still have.
func (s *sections) scheduled(m *jms.Message) bool {
	if m.Properties[jms.JobProperty] == nil {
		return false
	}
	for key := range s.value(codec.ApplicationProperties).Entries() {
		if name := key.Text(); jms.IsScheduling(name) && m.Properties[name] == nil {
			return true
		}
	}
	return false
}

// asScheduled returns the sections b with the changes that the scheduler has made to m.
func (s *sections) asScheduled(b []byte, m *jms.Message) []byte {
	var entries codec.Map
	for key, v := range s.value(codec.ApplicationProperties).Entries() {
		if name := key.Text(); !jms.IsScheduling(name) && name != jms.JobProperty {
			entries = append(entries, key, v)
		}
	}
	entries = append(entries, jms.JobProperty, wireScalar(m.Properties[jms.JobProperty]))
	fields := s.propertyFields()
	if idText(fields[0].(codec.Value)) != m.ID {
		fields[0] = idValue(m.ID)
	}
	fields[expiryField] = optional(codec.Timestamp(m.Expiration))
	fields[creationField] = optional(codec.Timestamp(m.Timestamp))
	start := s.bodyStart - len(s.section(codec.ApplicationProperties)) - len(s.section(codec.Properties))
	return slices.Replace(b, start, s.bodyStart,
		codec.ApplicationProperties.Append(codec.Properties.With(fields...), entries)...)
}
