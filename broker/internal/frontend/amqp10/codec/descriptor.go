package codec

// Descriptor identifies a described type.
type Descriptor uint64

// The performatives, and the error that some of them carry.
const (
	Open        Descriptor = 0x10
	Begin       Descriptor = 0x11
	Attach      Descriptor = 0x12
	Flow        Descriptor = 0x13
	Transfer    Descriptor = 0x14
	Disposition Descriptor = 0x15
	Detach      Descriptor = 0x16
	End         Descriptor = 0x17
	Close       Descriptor = 0x18
	Error       Descriptor = 0x1d
)

// Delivery states and termini.
const (
	Received      Descriptor = 0x23
	Accepted      Descriptor = 0x24
	Rejected      Descriptor = 0x25
	Released      Descriptor = 0x26
	Modified      Descriptor = 0x27
	Source        Descriptor = 0x28
	Target        Descriptor = 0x29
	DeleteOnClose Descriptor = 0x2b
)

// Transactions.
const (
	Coordinator        Descriptor = 0x30
	Declare            Descriptor = 0x31
	Discharge          Descriptor = 0x32
	Declared           Descriptor = 0x33
	TransactionalState Descriptor = 0x34
)

// SASL.
const (
	SASLMechanisms Descriptor = 0x40
	SASLInit       Descriptor = 0x41
	SASLChallenge  Descriptor = 0x42
	SASLResponse   Descriptor = 0x43
	SASLOutcome    Descriptor = 0x44
)

// The sections of a message, in their order.
const (
	Header                Descriptor = 0x70
	DeliveryAnnotations   Descriptor = 0x71
	MessageAnnotations    Descriptor = 0x72
	Properties            Descriptor = 0x73
	ApplicationProperties Descriptor = 0x74
	Data                  Descriptor = 0x75
	AMQPSequence          Descriptor = 0x76
	AMQPValue             Descriptor = 0x77
	Footer                Descriptor = 0x78
)

// The filters that Apache has registered for JMS.
const (
	NoLocalFilter  Descriptor = 0x468c_0000_0003
	SelectorFilter Descriptor = 0x468c_0000_0004
)

var descriptors = map[string]Descriptor{
	"amqp:open:list":                    Open,
	"amqp:begin:list":                   Begin,
	"amqp:attach:list":                  Attach,
	"amqp:flow:list":                    Flow,
	"amqp:transfer:list":                Transfer,
	"amqp:disposition:list":             Disposition,
	"amqp:detach:list":                  Detach,
	"amqp:end:list":                     End,
	"amqp:close:list":                   Close,
	"amqp:error:list":                   Error,
	"amqp:received:list":                Received,
	"amqp:accepted:list":                Accepted,
	"amqp:rejected:list":                Rejected,
	"amqp:released:list":                Released,
	"amqp:modified:list":                Modified,
	"amqp:source:list":                  Source,
	"amqp:target:list":                  Target,
	"amqp:delete-on-close:list":         DeleteOnClose,
	"amqp:coordinator:list":             Coordinator,
	"amqp:declare:list":                 Declare,
	"amqp:discharge:list":               Discharge,
	"amqp:declared:list":                Declared,
	"amqp:transactional-state:list":     TransactionalState,
	"amqp:sasl-mechanisms:list":         SASLMechanisms,
	"amqp:sasl-init:list":               SASLInit,
	"amqp:sasl-challenge:list":          SASLChallenge,
	"amqp:sasl-response:list":           SASLResponse,
	"amqp:sasl-outcome:list":            SASLOutcome,
	"amqp:header:list":                  Header,
	"amqp:delivery-annotations:map":     DeliveryAnnotations,
	"amqp:message-annotations:map":      MessageAnnotations,
	"amqp:properties:list":              Properties,
	"amqp:application-properties:map":   ApplicationProperties,
	"amqp:data:binary":                  Data,
	"amqp:amqp-sequence:list":           AMQPSequence,
	"amqp:amqp-value:*":                 AMQPValue,
	"amqp:footer:map":                   Footer,
	"apache.org:no-local-filter:list":   NoLocalFilter,
	"apache.org:selector-filter:string": SelectorFilter,
}

// DescriptorName returns the descriptor of a described value if that is a name, or "".
func (v Value) DescriptorName() string {
	if v.code() != fDescribed {
		return ""
	}
	name, _ := next(v[1:])
	return name.Text()
}

// Described splits a described value. The descriptor is 0 if v has none, or has an unknown name.
func (v Value) Described() (Descriptor, Value) {
	if v.code() != fDescribed {
		return 0, v
	}
	name, inner := next(v[1:])
	if name.IsText() {
		return descriptors[string(name.Data())], inner
	}
	n, _ := name.Uint()
	return Descriptor(n), inner
}
