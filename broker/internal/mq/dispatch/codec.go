package dispatch

import (
	"maps"
	"math"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/wire"
)

// Batches do not use calls.Fields, which would copy each message once for each level of nesting. A change of this
// encoding therefore needs a new method number or a feature level.

func encodeBatch(b *batch, sizeHint int) []byte {
	out := putUints(make([]byte, 0, sizeHint+40), b.from.process, b.from.gaps, b.to, b.number)
	return wire.PutList(out, b.frames, putFrame)
}

func decodeBatch(in []byte) (batch, error) {
	r := wire.NewReader(in)
	b := batch{from: session{r.Uint(), r.Uint()}, to: r.Uint(), number: r.Uint()}
	b.frames = wire.List(&r, 28, func() frame { return readFrame(&r) })
	return b, r.End()
}

func putUints(b []byte, values ...uint64) []byte {
	for _, v := range values {
		b = wire.PutUint(b, v)
	}
	return b
}

func readUpTo(r *wire.Reader, most uint64) uint64 {
	v := r.Uint()
	if v > most {
		r.Fail("number out of range")
	}
	return v
}

func readSize(r *wire.Reader) int { return int(readUpTo(r, math.MaxInt32)) }

func putFrame(b []byte, f frame) []byte {
	b = wire.PutBool(append(b, byte(f.kind)), f.active)
	b = wire.PutBytes(putUints(b, f.attachment, f.term, f.consumer, f.number, uint64(f.window)), f.queue[:])
	b = wire.PutBool(b, f.refusal != nil)
	if f.refusal != nil {
		b = wire.PutString(append(b, byte(f.refusal.Refusal)), f.refusal.Text)
	}
	b = wire.PutList(b, f.registrations, putRegistration)
	b = wire.PutList(b, f.settlements, putSettlement)
	return wire.PutList(b, f.deliveries, putDelivery)
}

func readFrame(r *wire.Reader) frame {
	f := frame{
		kind: kind(r.Byte()), active: r.Bool(), attachment: r.Uint(), term: r.Uint(), consumer: r.Uint(),
		number: r.Uint(), window: readSize(r),
	}
	if id := r.Raw(); len(id) == len(f.queue) {
		f.queue = mq.QueueID(id)
	} else {
		r.Fail("queue ID")
	}
	if r.Bool() {
		f.refusal = &mq.Error{Refusal: mq.Refusal(r.Byte()), Text: r.Str()}
	}
	f.registrations = wire.List(r, 16, func() registration { return readRegistration(r) })
	f.settlements = wire.List(r, 4, func() settlement { return readSettlement(r) })
	f.deliveries = wire.List(r, 6, func() mq.Delivery { return readDelivery(r) })
	return f
}

// extended is set in the encoded phase of a registration that has the fields of feature.JMS.
const extended phase = 0x40

func putRegistration(b []byte, c registration) []byte {
	if !c.needsJMS() {
		return putBasics(b, c)
	}
	c.phase |= extended
	b = wire.PutBool(wire.PutString(putBasics(b, c), c.info.Selector), c.info.Pull)
	b = putUints(wire.PutBool(b, c.info.Sole), c.sent, c.limit, c.drain)
	return wire.PutList(b, slices.Sorted(maps.Keys(c.groups)), func(b []byte, id groupID) []byte {
		return wire.PutList(wire.PutUint(b, uint64(id)), c.groups[id], putToken)
	})
}

func readRegistration(r *wire.Reader) registration {
	c := readBasics(r)
	if c.phase&extended != 0 {
		c.info.Selector, c.info.Pull, c.info.Sole = r.Str(), r.Bool(), r.Bool()
		c.flow = flow{sent: r.Uint(), limit: r.Uint(), drain: r.Uint()}
		groups := groupSet{}
		wire.List(r, 2, func() groupID {
			id := groupID(r.Uint())
			groups[id], c.groups = readTokens(r), groups
			return id
		})
		if !c.needsJMS() {
			r.Fail("empty extension")
		}
	}
	c.phase &^= extended
	if c.phase > ended {
		r.Fail("phase")
	}
	return c
}

func (c *registration) needsJMS() bool {
	return c.info.Selector != "" || c.info.Pull || c.info.Sole || c.drain != 0 || len(c.groups) > 0
}

func putBasics(b []byte, c registration) []byte {
	b = putUints(b, c.id, uint64(c.phase), c.rank, uint64(c.unwritten), uint64(c.window))
	b = wire.PutList(b, c.tokens, putToken)
	i := &c.info
	b = wire.PutInt(b, int64(i.Owner.Broker))
	b = putUints(b, i.Owner.Epoch, i.Owner.Serial, uint64(i.Channel), uint64(i.Prefetch))
	b = wire.PutInt(wire.PutString(b, i.Tag), int64(i.Priority))
	return wire.PutBool(wire.PutBool(wire.PutBool(b, i.NoAck), i.Exclusive), i.Active)
}

func readBasics(r *wire.Reader) registration {
	return registration{
		id: r.Uint(), phase: phase(readUpTo(r, math.MaxUint8)), rank: r.Uint(), unwritten: readSize(r),
		window: readSize(r), tokens: readTokens(r),
		info: mq.ConsumerInfo{
			Owner:   mq.Owner{Broker: api.BrokerID(r.Int32()), Epoch: r.Uint(), Serial: r.Uint()},
			Channel: uint16(readUpTo(r, math.MaxUint16)), Prefetch: readSize(r), Tag: r.Str(), Priority: r.Int32(),
			NoAck: r.Bool(), Exclusive: r.Bool(), Active: r.Bool(),
		},
	}
}

func putSettlement(b []byte, s settlement) []byte {
	return wire.PutList(putUints(b, s.number, s.consumer, uint64(s.verb)), s.tokens, putToken)
}

func readSettlement(r *wire.Reader) settlement {
	s := settlement{number: r.Uint(), consumer: r.Uint(), verb: mq.Verb(r.Byte()), tokens: readTokens(r)}
	if s.verb < mq.Ack || s.verb > mq.Nack {
		r.Fail("verb")
	}
	return s
}

func putToken(b []byte, t mq.Token) []byte {
	return wire.PutUint(wire.PutInt(wire.PutInt(b, t.Offset), int64(t.Partition)), uint64(t.Turn))
}

func readToken(r *wire.Reader) mq.Token {
	return mq.Token{Offset: r.Int(), Partition: r.Int32(), Turn: uint16(readUpTo(r, math.MaxUint16))}
}

func readTokens(r *wire.Reader) []mq.Token {
	return wire.List(r, 3, func() mq.Token { return readToken(r) })
}

func putDelivery(b []byte, d mq.Delivery) []byte {
	b = putUints(putToken(b, d.Token), uint64(d.Count), uint64(d.Size))
	head := *d.Message
	head.Body = nil
	var scratch [256]byte
	return wire.PutBytes(wire.PutBytes(b, mq.AppendMessage(scratch[:0], &head)), d.Message.Body)
}

// readDelivery copies the message, so that one stalled consumer does not keep a whole batch in memory.
func readDelivery(r *wire.Reader) mq.Delivery {
	d := mq.Delivery{Token: readToken(r), Count: readSize(r), Size: readSize(r)}
	m, rest, err := mq.ParseMessage(r.Bytes())
	if err != nil || len(rest) > 0 {
		r.Fail("message")
		return d
	}
	m.Body, d.Message = r.Bytes(), m
	return d
}
