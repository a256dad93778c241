package packet

// PropertyID identifies a property of version 5.
type PropertyID byte

// The properties.
const (
	PayloadFormat                PropertyID = 0x01
	MessageExpiry                PropertyID = 0x02
	ContentType                  PropertyID = 0x03
	ResponseTopic                PropertyID = 0x08
	CorrelationData              PropertyID = 0x09
	SubscriptionID               PropertyID = 0x0B
	SessionExpiry                PropertyID = 0x11
	AssignedClientID             PropertyID = 0x12
	ServerKeepAlive              PropertyID = 0x13
	AuthenticationMethod         PropertyID = 0x15
	AuthenticationData           PropertyID = 0x16
	RequestProblemInformation    PropertyID = 0x17
	WillDelay                    PropertyID = 0x18
	RequestResponseInformation   PropertyID = 0x19
	ResponseInformation          PropertyID = 0x1A
	ServerReference              PropertyID = 0x1C
	ReasonString                 PropertyID = 0x1F
	ReceiveMaximum               PropertyID = 0x21
	TopicAliasMaximum            PropertyID = 0x22
	TopicAlias                   PropertyID = 0x23
	MaximumQoS                   PropertyID = 0x24
	RetainAvailable              PropertyID = 0x25
	UserProperty                 PropertyID = 0x26
	MaximumPacketSize            PropertyID = 0x27
	WildcardsAvailable           PropertyID = 0x28
	SubscriptionIDsAvailable     PropertyID = 0x29
	SharedSubscriptionsAvailable PropertyID = 0x2A
)

type encoding byte

const (
	asFlag encoding = iota // a byte that is 0 or 1
	asUint16
	asUint32
	asVarint
	asText
	asBinary
	asPair
)

var propertyRules = [256]struct {
	encoding encoding
	types    uint16
}{
	PayloadFormat:                {asFlag, inMessages},
	MessageExpiry:                {asUint32, inMessages},
	ContentType:                  {asText, inMessages},
	ResponseTopic:                {asText, inMessages},
	CorrelationData:              {asBinary, inMessages},
	SubscriptionID:               {asVarint, 1<<Publish | 1<<Subscribe},
	SessionExpiry:                {asUint32, inHandshake | 1<<Disconnect},
	AssignedClientID:             {asText, 1 << ConnAck},
	ServerKeepAlive:              {asUint16, 1 << ConnAck},
	AuthenticationMethod:         {asText, inHandshake | 1<<Auth},
	AuthenticationData:           {asBinary, inHandshake | 1<<Auth},
	RequestProblemInformation:    {asFlag, 1 << Connect},
	WillDelay:                    {asUint32, 1 << will},
	RequestResponseInformation:   {asFlag, 1 << Connect},
	ResponseInformation:          {asText, 1 << ConnAck},
	ServerReference:              {asText, inRefusals},
	ReasonString:                 {asText, inRefusals | inPublishAcks | inReleases | inFilterAcks | 1<<Auth},
	ReceiveMaximum:               {asUint16, inHandshake},
	TopicAliasMaximum:            {asUint16, inHandshake},
	TopicAlias:                   {asUint16, 1 << Publish},
	MaximumQoS:                   {asFlag, 1 << ConnAck},
	RetainAvailable:              {asFlag, 1 << ConnAck},
	UserProperty:                 {asPair, inAll},
	MaximumPacketSize:            {asUint32, inHandshake},
	WildcardsAvailable:           {asFlag, 1 << ConnAck},
	SubscriptionIDsAvailable:     {asFlag, 1 << ConnAck},
	SharedSubscriptionsAvailable: {asFlag, 1 << ConnAck},
}

// Property has a Number, or a Text that may also be binary data. Only a user property has a Name.
type Property struct {
	ID         PropertyID
	Number     uint32
	Name, Text string
}

// Properties are in the order of the packet.
type Properties []Property

// Find returns the first property with an ID.
func (ps Properties) Find(id PropertyID) (Property, bool) {
	for _, p := range ps {
		if p.ID == id {
			return p, true
		}
	}
	return Property{}, false
}

// Number returns the value of a numeric property, or the default.
func (ps Properties) Number(id PropertyID, absent uint32) uint32 {
	if p, ok := ps.Find(id); ok {
		return p.Number
	}
	return absent
}

// Text returns the value of a text or binary property, or nothing.
func (ps Properties) Text(id PropertyID) string {
	p, _ := ps.Find(id)
	return p.Text
}
