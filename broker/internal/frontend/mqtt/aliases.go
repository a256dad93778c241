package mqtt

import "github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"

// A connection has up to aliasMax topic aliases in each direction, whose names have up to aliasBytesMax in all.
const (
	aliasMax      = 64
	aliasBytesMax = 64 << 10
)

type incomingAliases struct {
	names map[uint32]string
	bytes int
}

// resolve records or applies the alias of a PUBLISH.
func (a *incomingAliases) resolve(p *packet.Packet) error {
	switch alias := p.Properties.Number(packet.TopicAlias, 0); {
	case alias == 0:
	case alias > aliasMax:
		return packet.TopicAliasInvalid.Errorf("topic alias %d exceeds the maximum of %d", alias, aliasMax)
	case p.Topic == "":
		if p.Topic = a.names[alias]; p.Topic == "" {
			return packet.ProtocolError.Errorf("topic alias %d has not been set", alias)
		}
	default:
		if a.bytes += len(p.Topic) - len(a.names[alias]); a.bytes > aliasBytesMax {
			return packet.QuotaExceeded.Errorf("the topic names with aliases exceed %d bytes", aliasBytesMax)
		}
		if a.names == nil {
			a.names = map[uint32]string{}
		}
		a.names[alias] = p.Topic
	}
	return nil
}

// outgoingAliases go to the first topics that a connection receives.
type outgoingAliases struct {
	numbers map[string]uint32
	limit   int
}

// aliasOverhead is the most that an alias adds to a packet: the property, and a byte for each of two lengths.
const aliasOverhead = 5

// apply gives an alias to a PUBLISH that is certain to be sent, and reports whether it did.
func (a *outgoingAliases) apply(p *packet.Packet) bool {
	alias := a.numbers[p.Topic]
	switch {
	case alias > 0:
		p.Topic = ""
	case len(a.numbers) == a.limit || len(p.Topic) > aliasBytesMax/aliasMax:
		return false
	default:
		if a.numbers == nil {
			a.numbers = map[string]uint32{}
		}
		alias = uint32(len(a.numbers) + 1)
		a.numbers[p.Topic] = alias
	}
	p.Properties = append(p.Properties, packet.Property{ID: packet.TopicAlias, Number: alias})
	return true
}
