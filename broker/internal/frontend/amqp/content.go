package amqp

import (
	"cmp"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

const (
	deliveryCountHeader = "x-delivery-count"  // the number of earlier deliveries
	omittedHeader       = "x-omitted-headers" // the number of headers that did not fit in the frame
)

// appendContentHeader appends the header frame of a delivery.
func appendContentHeader(dst []byte, channel uint16, d *mq.Delivery) []byte {
	m := d.Message
	p := m.Properties
	if d.Counted {
		p.Headers = make(mq.Table, len(m.Headers)+1)
		maps.Copy(p.Headers, m.Headers)
		p.Headers[deliveryCountHeader] = int64(d.Count - 1)
	}
	if d.Stream {
		p.Headers = bytesAsStrings(p.Headers)
	}
	e := beginFrame(dst, frameHeader, channel).uint16(basicPublish.class()).uint16(0).uint64(uint64(len(m.Body)))
	b := mq.AppendProperties(e.b, &p)
	if excess := len(b) + 1 - len(dst) - frameMax; excess > 0 {
		p.Headers = withoutLargest(p.Headers, excess)
		b = mq.AppendProperties(e.b, &p)
	}
	e.b = b
	return e.end()
}

// bytesAsStrings returns headers with long strings in place of byte arrays, as RabbitMQ's streams deliver them.
func bytesAsStrings(headers mq.Table) mq.Table {
	out, shared := headers, true
	for key, value := range headers {
		if b, ok := value.([]byte); ok {
			if shared {
				out, shared = maps.Clone(headers), false
			}
			out[key] = string(b)
		}
	}
	return out
}

// withoutLargest returns headers whose encoding is at least excess bytes shorter. Other protocols allow more headers
// than fit in a frame, and such a frame would disconnect each consumer that gets it.
func withoutLargest(headers mq.Table, excess int) mq.Table {
	encodedSize := func(key string, value any) int { return len(mq.AppendTable(nil, mq.Table{key: value})) - 4 }
	sizes := make(map[string]int, len(headers))
	for key, value := range headers {
		sizes[key] = encodedSize(key, value)
	}
	largestFirst := func(a, b string) int { return cmp.Or(sizes[b]-sizes[a], cmp.Compare(a, b)) }
	excess += encodedSize(omittedHeader, int64(0))
	kept := mq.Table{}
	for _, key := range slices.SortedFunc(maps.Keys(sizes), largestFirst) {
		if excess <= 0 {
			kept[key] = headers[key]
		}
		excess -= sizes[key]
	}
	omitted := len(headers) - len(kept)
	kept[omittedHeader] = int64(omitted)
	return kept
}
