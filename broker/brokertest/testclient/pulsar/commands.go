package pulsar

import "github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"

// These are the types of package wire that the scripts need, which cannot import it.
type (
	Ack             = wire.Ack
	AckResponse     = wire.AckResponse
	Connect         = wire.Connect
	Connected       = wire.Connected
	Flow            = wire.Flow
	Lookup          = wire.Lookup
	LookupResponse  = wire.LookupResponse
	Message         = wire.Message
	MessageID       = wire.MessageID
	Metadata        = wire.Metadata
	Producer        = wire.Producer
	ProducerSuccess = wire.ProducerSuccess
	Send            = wire.Send
	SendReceipt     = wire.SendReceipt
	Subscribe       = wire.Subscribe
	Success         = wire.Success
	Unsubscribe     = wire.Unsubscribe
)

// Values of Subscribe.Type.
const Exclusive, Shared, KeyShared = 0, 1, 3
