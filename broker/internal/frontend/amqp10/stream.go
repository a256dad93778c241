package amqp10

import (
	"maps"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/amqp10/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// streamFilters has the consumer argument for each filter of a stream. All but the last are RabbitMQ's.
var streamFilters = map[string]string{
	"rabbitmq:stream-offset-spec":      mq.StreamOffsetHeader,
	"rabbitmq:stream-filter":           mq.StreamFilterArgument,
	"rabbitmq:stream-match-unfiltered": mq.StreamUnfilteredArgument,
	"flotilla:stream-partition":        mq.StreamPartitionHeader,
}

// setStreamFilters lets a consumer read a stream if it has a filter for streams, or one of RabbitMQ's addresses. JMS
// clients have neither. It returns the filters that are in effect.
func (k *consumer) setStreamFilters(t *terminus) (applied codec.Map, err error) {
	arguments := mq.Table{}
	var exactTime *int64
	for name, filter := range t.filters.Entries() {
		argument := streamFilters[filter.DescriptorName()]
		if argument == "" {
			argument = streamFilters[name.Text()] // RabbitMQ also accepts a value without a descriptor
		}
		if argument == "" {
			continue
		}
		_, v := filter.Described()
		arguments[argument], _ = valueOf(v, 0)
		if ms, ok := v.Scalar().(codec.Timestamp); ok && argument == mq.StreamOffsetHeader {
			exactTime = new(int64(ms))
		}
		applied = append(applied, name, filter)
	}
	if applied == nil && !strings.HasPrefix(t.address, queuesPath) {
		return nil, nil
	}
	o, err := mq.ParseStreamOptions(arguments)
	if err != nil {
		return nil, err
	}
	if exactTime != nil {
		o.Start, o.At = mq.StartTime, *exactTime
	}
	k.subscription.Stream = o
	return applied, nil
}

// streamAnnotations are the headers of a stream's message that AMQP 1.0 has as annotations.
var streamAnnotations = []string{mq.StreamOffsetHeader, mq.StreamPartitionHeader, mq.StreamFilterHeader}

// encodeStreamed is encodeMessage for a message of a stream.
func encodeStreamed(stored *jms.Message, nowMs int64) []byte {
	m := *stored
	m.Properties = maps.Clone(m.Properties)
	var annotations codec.Map
	for _, name := range streamAnnotations {
		if value, ok := m.Properties[name]; ok {
			annotations = append(annotations, codec.Symbol(name), wireScalar(value))
			delete(m.Properties, name)
		}
	}
	b := encodeMessage(&m, 1, nowMs)
	s, err := splitSections(b)
	if err != nil {
		return b
	}
	for name, value := range s.value(codec.MessageAnnotations).Entries() {
		if !slices.Contains(streamAnnotations, name.Text()) {
			annotations = append(annotations, name, value)
		}
	}
	start := len(s.section(codec.Header)) + len(s.section(codec.DeliveryAnnotations))
	end := start + len(s.section(codec.MessageAnnotations))
	return slices.Concat(b[:start], codec.MessageAnnotations.Append(nil, annotations), b[end:])
}

// readFilterValue makes a publisher's annotation the header by which consumers of a stream filter.
func (s *sections) readFilterValue(m *jms.Message) {
	value := s.value(codec.MessageAnnotations).Lookup(mq.StreamFilterHeader)
	if !value.IsText() {
		return
	}
	if m.Properties == nil {
		m.Properties = mq.Table{}
	}
	m.Properties[mq.StreamFilterHeader] = value.Text()
}
