package packet

import (
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
)

var valid = []struct {
	version Version
	wire    string
	want    Packet
}{
	{V31, "\x10\x0f\x00\x06MQIsdp\x03\x00\x00\x00\x00\x01c",
		Packet{Type: Connect, Login: &Login{Version: V31, ClientID: "c"}}},
	{V5, "\x10\x23\x00\x04MQTT\x05\xee\x00\x0a\x03\x21\x01\x00\x00\x01c\x05\x18\x00\x00\x00\x07\x00\x01t\x00\x01w" +
		"\x00\x01u\x00\x01\xff",
		Packet{Type: Connect, Properties: Properties{{ID: ReceiveMaximum, Number: 256}}, Login: &Login{
			Version: V5, KeepAlive: 10, CleanStart: true, ClientID: "c", HasUser: true, User: "u", HasPassword: true,
			Password: "\xff", Will: &Packet{Topic: "t", Payload: []byte("w"), QoS: 1, Retain: true,
				Properties: Properties{{ID: WillDelay, Number: 7}}}}}},
	{V311, "\x10\x0d\x00\x04MQTT\x84\x00\x00\x00\x00\x01b",
		Packet{Type: Connect, Login: &Login{Version: V311, ClientID: "b", Bridge: true}}},
	{V311, "\x20\x02\x00\x05", Packet{Type: ConnAck, Reason: NotAuthorized}},
	{V5, "\x20\x03\x01\x00\x00", Packet{Type: ConnAck, SessionPresent: true}},
	{V311, "\x3d\x80\x01\x00\x01t\x01\x02" + strings.Repeat("\x00", 123),
		Packet{Type: Publish, Dup: true, QoS: 2, Retain: true, Topic: "t", ID: 258, Payload: make([]byte, 123)}},
	{V5, "\x30\x0d\x00\x00\x0a\x23\x00\x01\x26\x00\x01k\x00\x01v", Packet{Type: Publish, Payload: []byte{},
		Properties: Properties{{ID: TopicAlias, Number: 1}, {ID: UserProperty, Name: "k", Text: "v"}}}},
	{V5, "\x62\x02\x00\x01", Packet{Type: PubRel, ID: 1}},
	{V5, "\x40\x04\x00\x01\x87\x00", Packet{Type: PubAck, ID: 1, Reason: NotAuthorized}},
	{V5, "\x82\x0a\x00\x01\x03\x0b\x80\x01\x00\x01#\x2d", Packet{Type: Subscribe, ID: 1,
		Properties: Properties{{ID: SubscriptionID, Number: 128}}, Filters: []Filter{{"#", 1, 2, true, true}}}},
	{V311, "\x90\x04\x00\x01\x02\x80", Packet{Type: SubAck, ID: 1, Reasons: []Reason{GrantedQoS2, UnspecifiedError}}},
	{V311, "\xa2\x05\x00\x01\x00\x01#", Packet{Type: Unsubscribe, ID: 1, Filters: []Filter{{Text: "#"}}}},
	{V5, "\xf0\x00", Packet{Type: Auth}},
}

func TestValid(t *testing.T) {
	for _, c := range valid {
		var got Packet
		if err := got.Decode([]byte(c.wire), c.version); err != nil || !reflect.DeepEqual(got, c.want) {
			t.Errorf("%q: got %+v, %v", c.wire, got, err)
		}
		if got := string(c.want.Append(nil, c.version)); got != c.wire {
			t.Errorf("got %q, want %q", got, c.wire)
		}
	}
}

func TestInvalid(t *testing.T) {
	filters := Packet{Type: Subscribe, ID: 1, Filters: make([]Filter, MaxFilters+1)}
	properties := Packet{Type: Disconnect, Properties: slices.Repeat(Properties{{ID: UserProperty}}, MaxProperties+1)}
	for want, cases := range map[Reason]map[string]string{
		MalformedPacket: {
			"wildcard":           "\x30\x04\x00\x01+\x00",
			"long length":        "\x30\xff\xff\xff\xff\x01",
			"padded length":      "\xc0\x80\x00",
			"trailing data":      "\xc0\x01\x00",
			"flags":              "\x60\x02\x00\x01",
			"QoS 3":              "\x36\x06\x00\x01t\x00\x01\x00",
			"duplicate of QoS 0": "\x38\x04\x00\x01t\x00",
			"U+0000":             "\x30\x04\x00\x01\x00\x00",
			"surrogate":          "\x30\x06\x00\x03\xed\xa0\x80\x00",
			"foreign property":   "\xe0\x04\x00\x02\x01\x01",
			"cut property":       "\x30\x09\x00\x01t\x01\x02abcd",
			"QoS without a will": "\x10\x0c\x00\x04MQTT\x04\x08\x00\x00\x00\x00",
			"reserved option":    "\x82\x07\x00\x01\x00\x00\x01#\x40",
		},
		ProtocolError: {
			"type 0":            "\x00\x00",
			"identifier 0":      "\x40\x02\x00\x00",
			"foreign reason":    "\x40\x03\x00\x01\x8e",
			"no topic":          "\x30\x03\x00\x00\x00",
			"no filter":         "\x82\x03\x00\x01\x00",
			"repeated property": "\x30\x08\x00\x01t\x04\x01\x01\x01\x01",
			"subscription ID 0": "\x82\x09\x00\x01\x02\x0b\x00\x00\x01#\x00",
		},
		TopicNameInvalid:           {"wildcard in a will": "\x10\x11\x00\x04MQTT\x04\x06\x00\x00\x00\x00\x00\x01+\x00\x00"},
		TopicAliasInvalid:          {"alias 0": "\x30\x07\x00\x01t\x03\x23\x00\x00"},
		UnsupportedProtocolVersion: {"level 6": "\x10\x07\x00\x04MQTT\x06"},
		PacketTooLarge: {
			"filters": string(filters.Append(nil, V5)), "properties": string(properties.Append(nil, V5)),
		},
	} {
		for name, wire := range cases {
			if e, ok := errors.AsType[*Error](new(Packet).Decode([]byte(wire), V5)); !ok || e.Reason != want {
				t.Errorf("%s: got %#v, want %#x", name, e, want)
			}
		}
	}
}

// FuzzDecode checks that whatever decodes has the size that its header states, and survives encoding.
func FuzzDecode(f *testing.F) {
	for _, c := range valid {
		f.Add([]byte(c.wire))
	}
	f.Fuzz(func(t *testing.T, wire []byte) {
		size, _ := Size(wire)
		for v := V31; v <= V5; v++ {
			var first, second Packet
			if first.Decode(wire, v) != nil {
				continue
			}
			if err := second.Decode(first.Append(nil, v), v); err != nil || size != len(wire) ||
				!reflect.DeepEqual(first, second) {
				t.Errorf("%+v of size %d became %+v, %v", first, size, second, err)
			}
		}
	})
}
