package publish

import (
	"strconv"

	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

// encode returns the record batch that stores entries. now is in Unix ms.
func encode(entries []entry, now int64, level feature.Level, options record.BuilderOptions) ([]byte, error) {
	records, size := make([]record.Record, len(entries)), record.HeaderSize
	for i := range entries {
		records[i] = entries[i].record(now, level)
		size += record.RecordSizeMax(records[i])
	}
	builder := record.NewBuilder(options)
	builder.Use(make([]byte, 0, size))
	for i := range records {
		if err := builder.Append(records[i]); err != nil {
			return nil, err
		}
	}
	return builder.Take()
}

func (e *entry) record(now int64, level feature.Level) record.Record {
	if e.Copy != nil {
		return e.Copy.Record()
	}
	m := e.message
	r := record.Record{Timestamp: now, Value: m.Body, Headers: m.RecordHeaders()}
	if level >= feature.MessageProperties {
		r.Headers = properties.AppendAMQPText(r.Headers)
	}
	if level >= feature.ExtraRoutingKeys || e.Hold != nil {
		r.Headers = m.AppendBCC(r.Headers, e.Queue)
	}
	if e.Key != "" {
		r.Key = []byte(e.Key)
	}
	if r.Value == nil {
		r.Value = []byte{} // Kafka clients take null for a tombstone
	}
	add := func(key string, n int64) {
		r.Headers = append(r.Headers, record.HeaderField{Key: key, Value: strconv.AppendInt(nil, n, 10)})
	}
	due, expires := e.due(now), int64(0)
	if due > now {
		add(record.DueHeader, due)
	}
	if e.Hold != nil {
		add(record.ExpiresHeader, due)
		r.Headers = append(r.Headers, e.Hold.Header())
		return r
	}
	if m.Expiration != "" {
		ttl, _ := strconv.ParseInt(m.Expiration, 10, 64) // Publish has checked it
		expires = due + ttl
	}
	if m.JMS != nil && m.JMS.Expires > 0 && (expires <= 0 || m.JMS.Expires < expires) {
		expires = m.JMS.Expires
	}
	if expires > 0 {
		add(record.ExpiresHeader, expires)
	}
	if most := e.Queue.Settings.MaxPriority; most > 0 {
		add(record.PriorityHeader, storedPriority(int64(m.QueuePriority()), int64(most)))
	} else if isHighPriority(m, e.Queue) {
		add(record.PriorityHeader, record.PriorityDefault+1)
	}
	return r
}

// due is when a message that is stored now becomes ready, in Unix ms.
func (e *entry) due(now int64) int64 {
	due := now + max(e.Delay.Milliseconds(), 0)
	if j := e.message.JMS; j != nil {
		return max(due, j.Due)
	}
	return due
}

// storedPriority maps a priority to the levels of a topic. In a queue with more priorities than levels, the low ones,
// which most applications use, stay distinct, and the others share the upper half.
func storedPriority(priority, most int64) int64 {
	const exact = (record.PriorityMax + 1) / 2
	if priority = min(priority, most); most <= record.PriorityMax || priority < exact {
		return priority
	}
	return exact + (priority-exact)*(record.PriorityMax-exact)/(most-exact)
}
