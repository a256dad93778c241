package mqtt

import "github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"

// A connection has up to aliasMax topic aliases, whose names have up to aliasBytesMax in all. As in Mosquitto,
// deliveries have none.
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
