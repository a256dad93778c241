package codec

// Command is the content of a frame.
type Command interface {
	Head() *Header
	code() byte
	fields(*coder)
}

// Header begins every command.
type Header struct {
	CommandID        int32
	ResponseRequired bool
}

// Head returns h.
func (h *Header) Head() *Header { return h }

func (h *Header) fields(c *coder) {
	c.int(&h.CommandID)
	c.bool(&h.ResponseRequired)
}

func newCommand(code byte) Command {
	if code >= PlainMessage && code <= BlobMessage {
		return &Message{Kind: code}
	}
	switch code {
	case 1:
		return new(WireFormatInfo)
	case 2:
		return new(BrokerInfo)
	case 3:
		return new(ConnectionInfo)
	case 4:
		return new(SessionInfo)
	case 5:
		return new(ConsumerInfo)
	case 6:
		return new(ProducerInfo)
	case 7:
		return new(TransactionInfo)
	case 8:
		return new(DestinationInfo)
	case 9:
		return new(RemoveSubscriptionInfo)
	case 10:
		return new(KeepAliveInfo)
	case 11:
		return new(ShutdownInfo)
	case 12:
		return new(RemoveInfo)
	case 16:
		return new(ConnectionError)
	case 17:
		return new(ConsumerControl)
	case 18:
		return new(ConnectionControl)
	case 19:
		return new(ProducerAck)
	case 20:
		return new(MessagePull)
	case 21:
		return new(MessageDispatch)
	case 22:
		return new(MessageAck)
	case 30:
		return new(Response)
	case 31:
		return new(ExceptionResponse)
	}
	return nil
}
