package jms

import (
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// The stored body of a map message is an AMQP 0-9-1 field table. That of a stream message is such a table with an array
// under streamKey. A Char is a decimal with the scale charScale.
const (
	streamKey = "items"
	charScale = 255
	// structuredMax limits these bodies, because they take far more memory when they are decoded.
	structuredMax = 4 << 20
)

func encodeBody(m *Message) ([]byte, error) {
	entries := m.Map
	switch {
	case m.BodyType == StreamBody:
		entries = map[string]any{streamKey: m.Stream}
	case m.BodyType == MapBody:
	case m.Body == nil:
		return []byte{}, nil
	default:
		return m.Body, nil
	}
	table := toField(entries).(mq.Table)
	if err := table.Check(); err != nil {
		return nil, Errorf(Invalid, "invalid map or stream message: %v", err)
	}
	body := mq.AppendTable(nil, table)
	if len(body) > structuredMax {
		return nil, Errorf(TooLarge, "a map or stream message may have %d bytes", structuredMax)
	}
	return body, nil
}

func toField(value any) any {
	switch v := value.(type) {
	case Char:
		return mq.Decimal{Scale: charScale, Value: int32(v)}
	case map[string]any:
		table := make(mq.Table, len(v))
		for key, item := range v {
			table[key] = toField(item)
		}
		return table
	case []any:
		items := make([]any, len(v))
		for i, item := range v {
			items[i] = toField(item)
		}
		return items
	}
	return value
}

// decodeBody sets Map or Stream. A body that cannot be decoded is delivered as bytes.
func decodeBody(m *Message) {
	if m.BodyType != MapBody && m.BodyType != StreamBody {
		return
	}
	table, rest, err := mq.ParseTable(m.Body[:min(len(m.Body), structuredMax+1)])
	items, isStream := table[streamKey].([]any)
	switch {
	case err != nil || len(rest) > 0 || len(m.Body) > structuredMax || m.BodyType == StreamBody && !isStream:
		m.BodyType = BytesBody
	case m.BodyType == MapBody:
		m.Body, m.Map = nil, fromField(table).(map[string]any)
	default:
		m.Body, m.Stream = nil, fromField(items).([]any)
	}
}

// fromField undoes toField in place.
func fromField(value any) any {
	switch v := value.(type) {
	case mq.Decimal:
		if v.Scale == charScale {
			return Char(v.Value)
		}
	case mq.Table:
		for key, item := range v {
			v[key] = fromField(item)
		}
		return map[string]any(v)
	case []any:
		for i, item := range v {
			v[i] = fromField(item)
		}
	}
	return value
}
