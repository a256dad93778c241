package codec

import "github.com/flotilla-log/flotilla/broker/internal/mq/jms"

// WireFormatInfo is the first command in each direction. Its Header is not transmitted.
type WireFormatInfo struct {
	Header
	Version int32
	Options []byte // a map
}

func (*WireFormatInfo) code() byte { return 1 }

func (v *WireFormatInfo) fields(c *coder) {
	const magic = "ActiveMQ"
	if !c.reading {
		c.b = append(c.b, magic...)
	} else if string(c.take(len(magic))) != magic {
		c.fail("wrong magic number")
	}
	c.int(&v.Version)
	c.bytes(&v.Options)
}

// BrokerInfo introduces the broker.
type BrokerInfo struct {
	Header
	URL  string
	Name string
	ID   string
}

func (*BrokerInfo) code() byte { return 2 }

func (v *BrokerInfo) fields(c *coder) {
	v.Header.fields(c)
	c.name(brokerID, &v.ID)
	c.string(&v.URL)
	c.null() // peers
	c.string(&v.Name)
	c.skip(5)             // roles in a network of brokers
	c.skip(8)             // connection number
	c.string(new(string)) // upload URL
	c.string(new(string)) // network properties
}

// ConnectionInfo logs in.
type ConnectionInfo struct {
	Header
	ID            ID
	ClientID      string
	Password      string
	User          string
	FaultTolerant bool // the client uses the failover transport
	Reconnect     bool // the client is about to replay its state
}

func (*ConnectionInfo) code() byte { return 3 }

func (v *ConnectionInfo) fields(c *coder) {
	v.Header.fields(c)
	c.id(&v.ID)
	c.string(&v.ClientID)
	c.string(&v.Password)
	c.string(&v.User)
	c.brokerPath()
	c.skip(3) // master connector, manageable, client master
	c.bool(&v.FaultTolerant)
	c.bool(&v.Reconnect)
	c.string(new(string)) // client address
}

// SessionInfo opens a session.
type SessionInfo struct {
	Header
	ID ID
}

func (*SessionInfo) code() byte { return 4 }

func (v *SessionInfo) fields(c *coder) {
	v.Header.fields(c)
	c.id(&v.ID)
}

// ConsumerInfo opens a consumer or browser.
type ConsumerInfo struct {
	Header
	ID           ID
	Browser      bool
	Destination  jms.Destination
	Prefetch     int32
	Selector     string
	Subscription string
	NoLocal      bool
	Exclusive    bool
	Priority     byte
}

func (*ConsumerInfo) code() byte { return 5 }

func (v *ConsumerInfo) fields(c *coder) {
	v.Header.fields(c)
	c.id(&v.ID)
	c.bool(&v.Browser)
	c.destination(&v.Destination)
	c.int(&v.Prefetch)
	c.skip(5) // pending message limit, asynchronous dispatch
	c.string(&v.Selector)
	if c.version >= 10 {
		c.string(new(string)) // client ID
	}
	c.string(&v.Subscription)
	c.bool(&v.NoLocal)
	c.bool(&v.Exclusive)
	c.skip(1) // retroactive
	c.byte(&v.Priority)
	c.brokerPath()
	c.null()  // additional predicate
	c.skip(3) // network subscription, optimised acknowledgement, no ranges
	c.null()  // network consumer path
}

// ProducerInfo opens a producer.
type ProducerInfo struct {
	Header
	ID          ID
	Destination jms.Destination
	Window      int32 // bytes
}

func (*ProducerInfo) code() byte { return 6 }

func (v *ProducerInfo) fields(c *coder) {
	v.Header.fields(c)
	c.id(&v.ID)
	c.destination(&v.Destination)
	c.brokerPath()
	c.skip(1) // asynchronous dispatch
	c.int(&v.Window)
}

// The operations of a local transaction. All others belong to XA.
const Begin, Commit, Rollback = 0, 2, 4

// TransactionInfo begins or ends a transaction.
type TransactionInfo struct {
	Header
	Transaction TransactionID
	Operation   byte
}

func (*TransactionInfo) code() byte { return 7 }

func (v *TransactionInfo) fields(c *coder) {
	v.Header.fields(c)
	c.id(new(ID)) // connection
	c.transaction(&v.Transaction)
	c.byte(&v.Operation)
}

// DestinationInfo creates or deletes a destination, or reports that in an advisory.
type DestinationInfo struct {
	Header
	Destination jms.Destination
	Remove      bool
}

func (*DestinationInfo) code() byte { return 8 }

func (v *DestinationInfo) fields(c *coder) {
	v.Header.fields(c)
	c.id(new(ID)) // connection
	c.destination(&v.Destination)
	c.bool(&v.Remove)
	c.skip(8) // timeout
	c.brokerPath()
}

// RemoveSubscriptionInfo deletes a durable subscription.
type RemoveSubscriptionInfo struct {
	Header
	Subscription string
}

func (*RemoveSubscriptionInfo) code() byte { return 9 }

func (v *RemoveSubscriptionInfo) fields(c *coder) {
	v.Header.fields(c)
	c.id(new(ID)) // connection
	c.string(&v.Subscription)
	c.string(new(string)) // client ID
}

// KeepAliveInfo is a heartbeat.
type KeepAliveInfo struct{ Header }

func (*KeepAliveInfo) code() byte { return 10 }

// ShutdownInfo precedes the closing of the socket.
type ShutdownInfo struct{ Header }

func (*ShutdownInfo) code() byte { return 11 }

// LastDeliveredUnknown means that the application may have seen any of the dispatched messages.
const LastDeliveredUnknown = -2

// RemoveInfo closes a connection, session, consumer or producer.
type RemoveInfo struct {
	Header
	ID            ID
	LastDelivered int64 // the BrokerSequence of the last message that the application saw
}

func (*RemoveInfo) code() byte { return 12 }

func (v *RemoveInfo) fields(c *coder) {
	v.Header.fields(c)
	c.id(&v.ID)
	c.long(&v.LastDelivered)
}

// ConnectionError reports a failure that belongs to no request.
type ConnectionError struct {
	Header
	Exception Exception
}

func (*ConnectionError) code() byte { return 16 }

func (v *ConnectionError) fields(c *coder) {
	v.Header.fields(c)
	c.exception(&v.Exception)
	c.id(new(ID)) // connection
}

// ConsumerControl changes a consumer's prefetch limit, or tells the client to close the consumer.
type ConsumerControl struct {
	Header
	Close    bool
	Consumer ID
	Prefetch int32
}

func (*ConsumerControl) code() byte { return 17 }

func (v *ConsumerControl) fields(c *coder) {
	v.Header.fields(c)
	c.destination(new(jms.Destination)) // that of the consumer
	c.bool(&v.Close)
	c.id(&v.Consumer)
	c.int(&v.Prefetch)
	c.skip(3) // flush, start, stop
}

// ConnectionControl begins the replay of the failover transport, ahead of the login.
type ConnectionControl struct{ Header }

func (*ConnectionControl) code() byte { return 18 }

func (v *ConnectionControl) fields(c *coder) {
	v.Header.fields(c)
	c.skip(5)             // close, exit, fault tolerant, resume, suspend
	c.string(new(string)) // connected brokers
	c.string(new(string)) // broker to reconnect to
	c.skip(1)             // rebalance
	c.bytes(new([]byte))  // token
}

// Response reports success.
type Response struct {
	Header
	Request int32
}

func (*Response) code() byte { return 30 }

func (v *Response) fields(c *coder) {
	v.Header.fields(c)
	c.int(&v.Request)
}

// ExceptionResponse reports failure.
type ExceptionResponse struct {
	Header
	Request   int32
	Exception Exception
}

func (*ExceptionResponse) code() byte { return 31 }

func (v *ExceptionResponse) fields(c *coder) {
	v.Header.fields(c)
	c.int(&v.Request)
	c.exception(&v.Exception)
}
