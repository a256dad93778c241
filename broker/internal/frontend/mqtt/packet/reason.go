package packet

import "fmt"

// Reason is a reason code of version 5.
type Reason byte

// The reason codes.
const (
	Success                         Reason = 0x00
	GrantedQoS1                     Reason = 0x01
	GrantedQoS2                     Reason = 0x02
	DisconnectWithWill              Reason = 0x04
	NoMatchingSubscribers           Reason = 0x10
	NoSubscriptionExisted           Reason = 0x11
	ContinueAuthentication          Reason = 0x18
	Reauthenticate                  Reason = 0x19
	UnspecifiedError                Reason = 0x80
	MalformedPacket                 Reason = 0x81
	ProtocolError                   Reason = 0x82
	ImplementationSpecificError     Reason = 0x83
	UnsupportedProtocolVersion      Reason = 0x84
	ClientIDNotValid                Reason = 0x85
	BadUserNameOrPassword           Reason = 0x86
	NotAuthorized                   Reason = 0x87
	ServerUnavailable               Reason = 0x88
	ServerBusy                      Reason = 0x89
	Banned                          Reason = 0x8A
	ServerShuttingDown              Reason = 0x8B
	BadAuthenticationMethod         Reason = 0x8C
	KeepAliveTimeout                Reason = 0x8D
	SessionTakenOver                Reason = 0x8E
	TopicFilterInvalid              Reason = 0x8F
	TopicNameInvalid                Reason = 0x90
	PacketIDInUse                   Reason = 0x91
	PacketIDNotFound                Reason = 0x92
	ReceiveMaximumExceeded          Reason = 0x93
	TopicAliasInvalid               Reason = 0x94
	PacketTooLarge                  Reason = 0x95
	MessageRateTooHigh              Reason = 0x96
	QuotaExceeded                   Reason = 0x97
	AdministrativeAction            Reason = 0x98
	PayloadFormatInvalid            Reason = 0x99
	RetainNotSupported              Reason = 0x9A
	QoSNotSupported                 Reason = 0x9B
	UseAnotherServer                Reason = 0x9C
	ServerMoved                     Reason = 0x9D
	SharedSubscriptionsNotSupported Reason = 0x9E
	ConnectionRateExceeded          Reason = 0x9F
	MaximumConnectTime              Reason = 0xA0
	SubscriptionIDsNotSupported     Reason = 0xA1
	WildcardsNotSupported           Reason = 0xA2
)

// Sets of packet types.
const (
	inPublishAcks = 1<<PubAck | 1<<PubRec
	inReleases    = 1<<PubRel | 1<<PubComp
	inFilterAcks  = 1<<SubAck | 1<<UnsubAck
	inRefusals    = 1<<ConnAck | 1<<Disconnect
	inHandshake   = 1<<Connect | 1<<ConnAck
	inMessages    = 1<<Publish | 1<<will
	inAll         = 1<<16 - 1
)

var reasonTypes = [256]uint16{
	Success:                         inAll,
	GrantedQoS1:                     1 << SubAck,
	GrantedQoS2:                     1 << SubAck,
	DisconnectWithWill:              1 << Disconnect,
	NoMatchingSubscribers:           inPublishAcks,
	NoSubscriptionExisted:           1 << UnsubAck,
	ContinueAuthentication:          1 << Auth,
	Reauthenticate:                  1 << Auth,
	UnspecifiedError:                inRefusals | inPublishAcks | inFilterAcks,
	MalformedPacket:                 inRefusals,
	ProtocolError:                   inRefusals,
	ImplementationSpecificError:     inRefusals | inPublishAcks | inFilterAcks,
	UnsupportedProtocolVersion:      1 << ConnAck,
	ClientIDNotValid:                1 << ConnAck,
	BadUserNameOrPassword:           1 << ConnAck,
	NotAuthorized:                   inRefusals | inPublishAcks | inFilterAcks,
	ServerUnavailable:               1 << ConnAck,
	ServerBusy:                      inRefusals,
	Banned:                          1 << ConnAck,
	ServerShuttingDown:              1 << Disconnect,
	BadAuthenticationMethod:         inRefusals,
	KeepAliveTimeout:                1 << Disconnect,
	SessionTakenOver:                1 << Disconnect,
	TopicFilterInvalid:              inFilterAcks | 1<<Disconnect,
	TopicNameInvalid:                inRefusals | inPublishAcks,
	PacketIDInUse:                   inPublishAcks | inFilterAcks,
	PacketIDNotFound:                inReleases,
	ReceiveMaximumExceeded:          1 << Disconnect,
	TopicAliasInvalid:               1 << Disconnect,
	PacketTooLarge:                  inRefusals,
	MessageRateTooHigh:              1 << Disconnect,
	QuotaExceeded:                   inRefusals | inPublishAcks | 1<<SubAck,
	AdministrativeAction:            1 << Disconnect,
	PayloadFormatInvalid:            inRefusals | inPublishAcks,
	RetainNotSupported:              inRefusals,
	QoSNotSupported:                 inRefusals,
	UseAnotherServer:                inRefusals,
	ServerMoved:                     inRefusals,
	SharedSubscriptionsNotSupported: 1<<SubAck | 1<<Disconnect,
	ConnectionRateExceeded:          inRefusals,
	MaximumConnectTime:              1 << Disconnect,
	SubscriptionIDsNotSupported:     1<<SubAck | 1<<Disconnect,
	WildcardsNotSupported:           1<<SubAck | 1<<Disconnect,
}

// AllowedIn reports whether packets of a type may carry the code.
func (r Reason) AllowedIn(t Type) bool { return reasonTypes[r]&(1<<t) != 0 }

// Failed reports whether the code is an error.
func (r Reason) Failed() bool { return r >= UnspecifiedError }

// returnCodes lists the meanings of the CONNACK return codes before version 5.
var returnCodes = []Reason{
	Success, UnsupportedProtocolVersion, ClientIDNotValid, ServerUnavailable, BadUserNameOrPassword, NotAuthorized,
}

// Error is a failure with the code that tells the other side of it.
type Error struct {
	Reason Reason
	Text   string
}

func (e *Error) Error() string { return e.Text }

// Errorf returns an *Error.
func (r Reason) Errorf(format string, args ...any) error {
	return &Error{r, fmt.Sprintf(format, args...)}
}
