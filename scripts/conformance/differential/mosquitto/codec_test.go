package mosquitto

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"slices"

	"github.com/eclipse/paho.golang/packets"
	old "github.com/eclipse/paho.mqtt.golang/packets"
)

// The session works with the packets of version 5. This file converts them for versions 3.1 and 3.1.1.

func encode(p packets.Packet, version int) ([]byte, error) {
	var b bytes.Buffer
	if version < 5 {
		err := toOld(p).Write(&b)
		return b.Bytes(), err
	}
	if connect, ok := p.(*packets.Connect); ok && connect.WillFlag {
		return encodeWithWill(connect)
	}
	_, err := p.WriteTo(&b)
	return b.Bytes(), err
}

// encodeWithWill adds the will's message properties, which the library leaves out of CONNECT.
func encodeWithWill(p *packets.Connect) ([]byte, error) {
	own, err := p.Properties.Pack(packets.CONNECT)
	if err != nil {
		return nil, err
	}
	will, err := p.WillProperties.Pack(packets.PUBLISH)
	if err != nil {
		return nil, err
	}
	if delay := p.WillProperties.WillDelayInterval; delay != nil {
		will = binary.BigEndian.AppendUint32(append(will, packets.PropWillDelayInterval), *delay)
	}
	sized := func(b []byte) []byte { return append(binary.AppendUvarint(nil, uint64(len(b))), b...) }
	text := func(s string) []byte { return append(binary.BigEndian.AppendUint16(nil, uint16(len(s))), s...) }
	body := slices.Concat(text(p.ProtocolName),
		binary.BigEndian.AppendUint16([]byte{p.ProtocolVersion, p.PackFlags()}, p.KeepAlive), sized(own),
		text(p.ClientID), sized(will), text(p.WillTopic), text(string(p.WillMessage)))
	if p.UsernameFlag {
		body = append(body, text(p.Username)...)
	}
	if p.PasswordFlag {
		body = append(body, text(string(p.Password))...)
	}
	return append([]byte{packets.CONNECT << 4}, sized(body)...), nil
}

func toOld(packet packets.Packet) old.ControlPacket {
	header := func(kind, qos byte) old.FixedHeader { return old.FixedHeader{MessageType: kind, Qos: qos} }
	switch p := packet.(type) {
	case *packets.Connect:
		return &old.ConnectPacket{FixedHeader: header(old.Connect, 0), ProtocolName: p.ProtocolName,
			ProtocolVersion: p.ProtocolVersion, CleanSession: p.CleanStart, Keepalive: p.KeepAlive,
			ClientIdentifier: p.ClientID, WillFlag: p.WillFlag, WillQos: p.WillQOS, WillRetain: p.WillRetain,
			WillTopic: p.WillTopic, WillMessage: p.WillMessage, UsernameFlag: p.UsernameFlag, Username: p.Username,
			PasswordFlag: p.PasswordFlag, Password: p.Password}
	case *packets.Publish:
		return &old.PublishPacket{TopicName: p.Topic, MessageID: p.PacketID, Payload: p.Payload,
			FixedHeader: old.FixedHeader{MessageType: old.Publish, Qos: p.QoS, Dup: p.Duplicate, Retain: p.Retain}}
	case *packets.Puback:
		return &old.PubackPacket{FixedHeader: header(old.Puback, 0), MessageID: p.PacketID}
	case *packets.Pubrec:
		return &old.PubrecPacket{FixedHeader: header(old.Pubrec, 0), MessageID: p.PacketID}
	case *packets.Pubrel:
		return &old.PubrelPacket{FixedHeader: header(old.Pubrel, 1), MessageID: p.PacketID}
	case *packets.Pubcomp:
		return &old.PubcompPacket{FixedHeader: header(old.Pubcomp, 0), MessageID: p.PacketID}
	case *packets.Subscribe:
		subscribe := &old.SubscribePacket{FixedHeader: header(old.Subscribe, 1), MessageID: p.PacketID}
		for _, s := range p.Subscriptions {
			subscribe.Topics = append(subscribe.Topics, s.Topic)
			subscribe.Qoss = append(subscribe.Qoss, s.QoS)
		}
		return subscribe
	case *packets.Unsubscribe:
		return &old.UnsubscribePacket{FixedHeader: header(old.Unsubscribe, 1), MessageID: p.PacketID, Topics: p.Topics}
	case *packets.Pingreq:
		return old.NewControlPacket(old.Pingreq)
	case *packets.Disconnect:
		return old.NewControlPacket(old.Disconnect)
	}
	panic(fmt.Sprintf("no step sends %T", packet))
}

func decode(r io.Reader, version int) (packets.Packet, error) {
	if version >= 5 {
		p, err := packets.ReadPacket(r)
		if err != nil {
			return nil, err
		}
		return p.Content, nil
	}
	packet, err := old.ReadPacket(r)
	if err != nil {
		return nil, err
	}
	switch p := packet.(type) {
	case *old.ConnackPacket:
		return &packets.Connack{ReasonCode: p.ReturnCode, SessionPresent: p.SessionPresent}, nil
	case *old.PublishPacket:
		return &packets.Publish{Topic: p.TopicName, PacketID: p.MessageID, Payload: p.Payload, QoS: p.Qos,
			Duplicate: p.Dup, Retain: p.Retain, Properties: &packets.Properties{}}, nil
	case *old.PubackPacket:
		return &packets.Puback{PacketID: p.MessageID}, nil
	case *old.PubrecPacket:
		return &packets.Pubrec{PacketID: p.MessageID}, nil
	case *old.PubrelPacket:
		return &packets.Pubrel{PacketID: p.MessageID}, nil
	case *old.PubcompPacket:
		return &packets.Pubcomp{PacketID: p.MessageID}, nil
	case *old.SubackPacket:
		return &packets.Suback{PacketID: p.MessageID, Reasons: p.ReturnCodes}, nil
	case *old.UnsubackPacket:
		return &packets.Unsuback{PacketID: p.MessageID}, nil
	case *old.PingrespPacket:
		return &packets.Pingresp{}, nil
	}
	return nil, fmt.Errorf("a server must not send %T", packet)
}
