// Package packet encodes and decodes the control packets of MQTT 3.1.1 and 5, in both directions.
//
// The decoder checks every rule that concerns a single packet, except the syntax of topic filters. Rules that depend on
// the direction or on earlier packets are the caller's.
package packet

// Version is the protocol level in CONNECT.
type Version byte

// The protocol levels. MQTT 3.1 differs from 3.1.1 in its protocol name, and has no session present flag.
const (
	V31  Version = 3
	V311 Version = 4
	V5   Version = 5
)

func (v Version) String() string { return [...]string{V31: "3.1", V311: "3.1.1", V5: "5"}[v] }

func (v Version) protocolName() string {
	if v == V31 {
		return "MQIsdp"
	}
	return "MQTT"
}

// levelBridge is the bit of the protocol level that stands for Login.Bridge.
const levelBridge = 0x80

// Limits of the decoder. They bound the memory of a packet that consists of many small items.
const (
	MaxProperties = 1024
	MaxFilters    = 16384
)

// Type is the kind of a packet.
type Type byte

// The packet types.
const (
	will Type = iota // reserved on the wire; selects the properties of a will
	Connect
	ConnAck
	Publish
	PubAck
	PubRec
	PubRel
	PubComp
	Subscribe
	SubAck
	Unsubscribe
	UnsubAck
	PingReq
	PingResp
	Disconnect
	Auth
)

var typeNames = [...]string{"a will", "CONNECT", "CONNACK", "PUBLISH", "PUBACK", "PUBREC", "PUBREL", "PUBCOMP",
	"SUBSCRIBE", "SUBACK", "UNSUBSCRIBE", "UNSUBACK", "PINGREQ", "PINGRESP", "DISCONNECT", "AUTH"}

func (t Type) String() string { return typeNames[t] }

// flags returns the low bits of the first byte, which vary only in PUBLISH.
func (t Type) flags() byte {
	if t == PubRel || t == Subscribe || t == Unsubscribe {
		return 2
	}
	return 0
}

// Packet is any control packet. Fields that its type or version lacks are zero when decoded, and ignored when encoded.
type Packet struct {
	Type       Type
	ID         uint16
	Reason     Reason
	Properties Properties

	// PUBLISH, and a will.
	Topic       string
	Payload     []byte
	QoS         byte
	Retain, Dup bool

	SessionPresent bool     // CONNACK
	Login          *Login   // CONNECT
	Filters        []Filter // SUBSCRIBE, UNSUBSCRIBE
	Reasons        []Reason // SUBACK, UNSUBACK
}

// Login is the content of CONNECT.
type Login struct {
	Version                  Version
	KeepAlive                uint16 // seconds
	CleanStart               bool
	HasUser, HasPassword     bool
	ClientID, User, Password string
	Will                     *Packet
	// Bridge says that the client is another broker, which marks that in the protocol level before version 5. Its
	// subscriptions have the options No Local and Retain As Published. Mosquitto's bridges use this extension.
	Bridge bool
}

// Filter is a topic filter with its subscription options.
type Filter struct {
	Text                       string
	QoS, RetainHandling        byte
	NoLocal, RetainAsPublished bool
}

// Bits of the first byte of PUBLISH, the connect flags and the subscription options.
const (
	flagRetain, flagDup                      = 0x01, 0x08
	flagCleanStart, flagWill, flagWillRetain = 0x02, 0x04, 0x20
	flagPassword, flagUser                   = 0x40, 0x80
	flagNoLocal, flagRetainAsPublished       = 0x04, 0x08
)
