package mqtt

import (
	"strings"
	"unicode"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
)

// disallowed reports whether a character is a control character or a noncharacter. A receiver may treat a string with
// one as malformed (MQTT 5, section 1.5.4). libmosquitto does: it reconnects, and gets the same packet again.
func disallowed(r rune) bool {
	return unicode.IsControl(r) || r > unicode.MaxLatin1 && unicode.Is(unicode.Noncharacter_Code_Point, r)
}

// sendable replaces each disallowed character with a space, so a string never grows beyond MQTT's limit.
func sendable(s string) string {
	return strings.Map(func(r rune) rune {
		if disallowed(r) {
			return ' '
		}
		return r
	}, s)
}

// checkText refuses a PUBLISH or a will that subscribers would not get as it is. Mosquitto refuses it too.
func checkText(p *packet.Packet) error {
	if strings.ContainsFunc(p.Topic, disallowed) {
		return packet.MalformedPacket.Errorf("the topic name %.100q has a control character or a noncharacter", p.Topic)
	}
	for _, property := range p.Properties {
		bad := strings.ContainsFunc(property.Name, disallowed) || strings.ContainsFunc(property.Text, disallowed)
		if bad && property.ID != packet.CorrelationData {
			return packet.MalformedPacket.Errorf("property %#02x has a control character or a noncharacter", property.ID)
		}
	}
	return nil
}

// checkLogin refuses a client ID or a user name that Mosquitto refuses too.
func checkLogin(l *packet.Login) error {
	if strings.ContainsFunc(l.ClientID, disallowed) || strings.ContainsFunc(l.User, disallowed) {
		return packet.MalformedPacket.Errorf("the client ID or the user name has a control character or a noncharacter")
	}
	return nil
}
