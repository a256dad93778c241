package packet

// Size returns the size of the packet that b begins with, or 0 if b ends within the fixed header.
func Size(b []byte) (int, error) {
	if len(b) < 2 {
		return 0, nil
	}
	remaining, n, err := varint(b[1:])
	if n == 0 {
		return 0, err
	}
	return 1 + n + int(remaining), nil
}

// Decode replaces p with the one packet in b. Only payloads refer to b afterwards. CONNECT states its own version, and
// p.Login has it even if the rest is invalid. Errors have the type *Error.
func (p *Packet) Decode(b []byte, v Version) error {
	r := reader{rest: b, version: v}
	first := r.byte()
	*p = Packet{Type: Type(first >> 4)}
	if v == V31 && p.Type.flags() != 0 { // that version marks these packets as well when it repeats them
		first &^= flagDup
	}
	switch remaining := int(r.varint()); {
	case remaining != len(r.rest):
		r.fail(MalformedPacket, "the remaining length is wrong")
	case p.Type == will || p.Type == Auth && v < V5:
		r.fail(ProtocolError, "packet type %d is reserved", p.Type)
	case p.Type == Publish:
		r.publish(p, first)
	case first&0x0f != p.Type.flags():
		r.fail(MalformedPacket, "%s has invalid flags", p.Type)
	default:
		r.body(p)
	}
	if len(r.rest) > 0 {
		r.fail(MalformedPacket, "%s has data after its last field", p.Type)
	}
	return r.err
}

func (r *reader) body(p *Packet) {
	switch p.Type {
	case Connect:
		r.connect(p)
	case ConnAck:
		r.connAck(p)
	case PubAck, PubRec, PubRel, PubComp:
		p.ID = r.id(ProtocolError)
		r.outcome(p)
	case Disconnect, Auth:
		r.outcome(p)
	case Subscribe, Unsubscribe:
		p.ID, p.Properties = r.id(MalformedPacket), r.properties(p.Type)
		r.filters(p)
	case SubAck, UnsubAck:
		p.ID, p.Properties = r.id(ProtocolError), r.properties(p.Type)
		for len(r.rest) > 0 && (p.Type == SubAck || r.version == V5) {
			p.Reasons = append(p.Reasons, r.reason(p.Type))
		}
	}
}

// outcome reads a reason code and properties, each of which may be left out at the end of a packet.
func (r *reader) outcome(p *Packet) {
	if r.version == V5 && len(r.rest) > 0 {
		if p.Reason = r.reason(p.Type); len(r.rest) > 0 {
			p.Properties = r.properties(p.Type)
		}
	}
}

func (r *reader) publish(p *Packet, flags byte) {
	p.Retain, p.QoS, p.Dup, p.Topic = flags&flagRetain != 0, r.qos(flags>>1), flags&flagDup != 0, r.text()
	if p.QoS > 0 {
		p.ID = r.id(ProtocolError)
	} else if p.Dup {
		r.fail(MalformedPacket, "a message with QoS 0 is marked as a duplicate")
	}
	if p.Properties = r.properties(Publish); p.Topic != "" || p.Properties.Number(TopicAlias, 0) == 0 {
		r.checkTopic(p.Topic, MalformedPacket)
	}
	p.Payload = r.take(len(r.rest))
}

func (r *reader) connect(p *Packet) {
	name, level := r.text(), r.byte()
	v, bridge := Version(level&^levelBridge), level&levelBridge != 0
	if v < V31 || v > V5 || bridge && v == V5 || name != v.protocolName() {
		reason := UnsupportedProtocolVersion
		if name != V31.protocolName() && name != V5.protocolName() {
			reason = MalformedPacket
		}
		r.fail(reason, "protocol %.10q with level %d is not supported", name, level)
		return
	}
	flags := r.byte()
	l := &Login{Version: v, KeepAlive: uint16(r.number(2)), CleanStart: flags&flagCleanStart != 0,
		HasUser: flags&flagUser != 0, HasPassword: flags&flagPassword != 0, Bridge: bridge}
	p.Login, r.version = l, v
	willQoS, willRetain := r.qos(flags>>3), flags&flagWillRetain != 0
	// Version 3.1 ignores the flags that have no meaning, and only version 5 allows a password without a user name.
	meaningless := flags&1 != 0 || flags&flagWill == 0 && (willQoS > 0 || willRetain)
	onlyPassword := l.HasPassword && !l.HasUser
	if meaningless && v != V31 || onlyPassword && v < V5 {
		r.fail(MalformedPacket, "invalid connect flags")
	}
	if p.Properties, l.ClientID = r.properties(Connect), r.text(); flags&flagWill != 0 {
		l.Will = &Packet{QoS: willQoS, Retain: willRetain}
		l.Will.Properties, l.Will.Topic, l.Will.Payload = r.properties(will), r.text(), r.binary()
		r.checkTopic(l.Will.Topic, TopicNameInvalid)
	}
	if l.HasUser {
		l.User = r.text()
	}
	if l.HasPassword {
		l.Password = string(r.binary())
	}
}

func (r *reader) connAck(p *Packet) {
	flags := r.byte()
	if p.SessionPresent = flags == 1 && r.version != V31; flags > 1 {
		r.fail(MalformedPacket, "invalid connect acknowledge flags")
	}
	if r.version == V5 {
		p.Reason, p.Properties = r.reason(ConnAck), r.properties(ConnAck)
	} else if code := int(r.byte()); code < len(returnCodes) {
		p.Reason = returnCodes[code]
	} else {
		r.fail(MalformedPacket, "return code %d is reserved", code)
	}
}

func (r *reader) filters(p *Packet) {
	if len(r.rest) == 0 {
		r.fail(ProtocolError, "%s has no topic filter", p.Type)
	}
	for len(r.rest) > 0 {
		f := Filter{Text: r.text()}
		if p.Type == Subscribe {
			options := r.byte()
			f.QoS, f.RetainHandling = r.qos(options), options>>4
			f.NoLocal, f.RetainAsPublished = options&flagNoLocal != 0, options&flagRetainAsPublished != 0
			if f.RetainHandling > 3 || r.version < V5 && options != f.QoS {
				r.fail(MalformedPacket, "reserved subscription options are set")
			} else if f.RetainHandling == 3 {
				r.fail(ProtocolError, "retain handling 3 does not exist")
			}
		}
		if p.Filters = append(p.Filters, f); len(p.Filters) > MaxFilters {
			r.fail(PacketTooLarge, "a packet may have at most %d topic filters", MaxFilters)
		}
	}
}
