package convert

import "github.com/flotilla-log/flotilla/proto/schema/typed"

const (
	// retainedBytesMax bounds the memory that a call's decoders keep, besides the largest of them.
	retainedBytesMax = 64 << 20
	// countedBytesMin spares small payloads the estimate.
	countedBytesMin = 512
)

// retained estimates the memory of decoders. Each keeps the values of a payload until it decodes the next one, so
// large records with many schemas would add up.
type retained struct {
	byType       map[*typed.Type]int
	sum, largest int
}

func (r *retained) add(t *typed.Type, payload []byte, v *typed.Value) {
	// A decoder of JSON also keeps the parsed document.
	const bytesPerPayloadByte = 8
	if len(payload) < countedBytesMin {
		return
	}
	if r.byType == nil {
		r.byType = map[*typed.Type]int{}
	}
	before, known := r.byType[t]
	if !known {
		r.sum += bindingBytes(t)
	}
	now := max(before, bytesPerPayloadByte*len(payload)+valueBytes(v))
	r.byType[t] = now
	r.sum += now - before
	r.largest = max(r.largest, now)
}

func valueBytes(v *typed.Value) int {
	const ownBytes = 72
	n := ownBytes + len(v.Bytes)
	for i := range v.Items {
		n += valueBytes(&v.Items[i])
	}
	return n
}

// limitDecoders drops all decoders if they keep too much. A binding refers to its decoder, so the bindings go too.
func (c *call) limitDecoders() {
	if c.retained.sum-c.retained.largest > retainedBytesMax {
		c.schemas, c.bindings, c.retained = nil, bindings{}, retained{}
		c.encoders = encoders{}
	}
}
