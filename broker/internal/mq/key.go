package mq

// groupHeader is the header with which clients without JMS fields name a message group.
const groupHeader = "JMSXGroupID"

// RecordKey returns the record key that a message asks for, or "". The header x-record-key goes before the group.
func (m *Message) RecordKey() string {
	if key := m.Headers[keyHeader]; key != nil {
		return string(Text(key))
	}
	if m.JMS != nil && m.JMS.Group != "" {
		return m.JMS.Group
	}
	if group := m.Headers[groupHeader]; group != nil {
		return string(Text(group))
	}
	return ""
}
