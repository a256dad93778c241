package packet

import (
	"encoding/binary"
	"slices"
)

// Append encodes a valid packet. Before version 5, a reason code becomes the nearest return code.
func (p *Packet) Append(b []byte, v Version) []byte {
	return append(p.AppendHead(b, v), p.Payload...)
}

// AppendHead is Append without the payload, which the caller sends next.
func (p *Packet) AppendHead(b []byte, v Version) []byte {
	b = append(b, byte(p.Type)<<4|p.Type.flags()|bit(p.Dup, flagDup)|p.QoS<<1|bit(p.Retain, flagRetain), 0)
	start := len(b)
	if p.Type == Publish {
		b = appendText(b, p.Topic)
	}
	if p.ID != 0 {
		b = binary.BigEndian.AppendUint16(b, p.ID)
	}
	switch p.Type {
	case Connect:
		b = p.Login.append(b, p.Properties)
	case ConnAck:
		b = p.Properties.append(append(b, bit(p.SessionPresent && v != V31, 1), connAckCode(p.Reason, v)), v)
	case Publish:
		b = p.Properties.append(b, v)
	case Subscribe, Unsubscribe, SubAck, UnsubAck:
		b = p.appendItems(p.Properties.append(b, v), v)
	default:
		if v == V5 && (p.Reason != Success || len(p.Properties) > 0) {
			b = p.Properties.append(append(b, byte(p.Reason)), v)
		}
	}
	return setLength(b, start, len(b)-start+len(p.Payload))
}

func connAckCode(r Reason, v Version) byte {
	if v == V5 {
		return byte(r)
	}
	if !slices.Contains(returnCodes, r) {
		r = ServerUnavailable
	}
	return byte(slices.Index(returnCodes, r))
}

func (p *Packet) appendItems(b []byte, v Version) []byte {
	for _, f := range p.Filters {
		if b = appendText(b, f.Text); p.Type == Subscribe {
			b = append(b, f.QoS|bit(f.NoLocal, flagNoLocal)|bit(f.RetainAsPublished, flagRetainAsPublished)|f.RetainHandling<<4)
		}
	}
	for _, r := range p.Reasons {
		if v == V5 {
			b = append(b, byte(r))
		} else if p.Type == SubAck {
			b = append(b, byte(min(r, UnspecifiedError)))
		}
	}
	return b
}

func (l *Login) append(b []byte, ps Properties) []byte {
	flags := bit(l.CleanStart, flagCleanStart) | bit(l.HasUser, flagUser) | bit(l.HasPassword, flagPassword)
	if w := l.Will; w != nil {
		flags |= flagWill | w.QoS<<3 | bit(w.Retain, flagWillRetain)
	}
	b = append(appendText(b, l.Version.protocolName()), byte(l.Version)|bit(l.Bridge, levelBridge), flags)
	b = appendText(ps.append(binary.BigEndian.AppendUint16(b, l.KeepAlive), l.Version), l.ClientID)
	if w := l.Will; w != nil {
		b = appendText(appendText(w.Properties.append(b, l.Version), w.Topic), string(w.Payload))
	}
	if l.HasUser {
		b = appendText(b, l.User)
	}
	if l.HasPassword {
		b = appendText(b, l.Password)
	}
	return b
}

func (ps Properties) append(b []byte, v Version) []byte {
	if v < V5 {
		return b
	}
	b = append(b, 0)
	start := len(b)
	for _, p := range ps {
		switch b = append(b, byte(p.ID)); propertyRules[p.ID].encoding {
		case asFlag, asVarint:
			b = binary.AppendUvarint(b, uint64(p.Number))
		case asUint16:
			b = binary.BigEndian.AppendUint16(b, uint16(p.Number))
		case asUint32:
			b = binary.BigEndian.AppendUint32(b, p.Number)
		case asText, asBinary:
			b = appendText(b, p.Text)
		case asPair:
			b = appendText(appendText(b, p.Name), p.Text)
		}
	}
	return setLength(b, start, len(b)-start)
}

// setLength replaces the byte before start with a variable byte integer.
func setLength(b []byte, start, length int) []byte {
	if length < 0x80 {
		b[start-1] = byte(length)
		return b
	}
	var digits [varintBytesMax]byte
	return slices.Replace(b, start-1, start, binary.AppendUvarint(digits[:0], uint64(length))...)
}

func appendText(b []byte, s string) []byte {
	return append(binary.BigEndian.AppendUint16(b, uint16(len(s))), s...)
}

func bit(set bool, mask byte) byte {
	if set {
		return mask
	}
	return 0
}
