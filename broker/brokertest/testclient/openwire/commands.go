package openwire

import (
	"encoding/binary"
	"slices"
)

// The types of commands and objects.
const (
	connectionInfo, consumerInfo, transactionInfo, removeInfo = 3, 5, 7, 12
	destinationInfo, removeSubscriptionInfo                   = 8, 9
	connectionError, consumerControl                          = 16, 17
	messageDispatch, messageAck, bytesMessage                 = 21, 22, 24
	textMessage                                               = 28
	response, exceptionResponse                               = 30, 31
	queue, topic, messageID, localTransaction                 = 100, 101, 110, 111
	connectionID, consumerID                                  = 120, 122
)

var (
	theTransaction = object(localTransaction, zeros(7), []byte{1}, zeros(1))
	theConsumer    = object(consumerID, text("consumer"), zeros(16))
)

// Destination is an encoded queue or topic.
type Destination []byte

// Queue returns the queue with a name.
func Queue(name string) Destination { return object(queue, text(name)) }

// Topic returns the topic with a name.
func Topic(name string) Destination { return object(topic, text(name)) }

// Begin returns the command that begins a transaction.
func Begin() []byte { return transaction(0) }

// Commit returns the command that commits the transaction.
func Commit() []byte { return transaction(2) }

// Rollback returns the command that rolls the transaction back.
func Rollback() []byte { return transaction(4) }

func transaction(operation byte) []byte {
	return command(transactionInfo, zeros(1), theTransaction, []byte{operation})
}

// Subscribe returns the command that starts the consumer. A subscription with a name is durable.
func Subscribe(to Destination, subscription string) []byte {
	const prefetch = 10
	return command(consumerInfo, theConsumer, zeros(1), to, []byte{0, 0, 0, prefetch}, zeros(7), text(subscription),
		zeros(10))
}

// Acknowledge returns the command that acknowledges one message in the transaction.
func Acknowledge(m Message) []byte {
	const individual = 4
	return command(messageAck, zeros(1), theTransaction, theConsumer, []byte{individual}, m.id, m.id,
		[]byte{0, 0, 0, 1}, zeros(1))
}

// Delete returns the command that deletes a destination.
func (c *Conn) Delete(d Destination) []byte {
	return command(destinationInfo, c.id, d, []byte{1}, zeros(9))
}

// Unsubscribe returns the command that deletes a durable subscription of the connection's client ID.
func (c *Conn) Unsubscribe(clientID, subscription string) []byte {
	return command(removeSubscriptionInfo, c.id, text(subscription), text(clientID))
}

// command returns a command that asks for a response.
func command(code byte, fields ...[]byte) []byte {
	return sized(append([]byte{code, 0, 0, 0, 0, 1}, slices.Concat(fields...)...))
}

func object(code byte, fields ...[]byte) []byte {
	return append([]byte{1, code}, slices.Concat(fields...)...)
}

// zeros stands for fields that are 0, false or null. A null string or object takes one byte.
func zeros(n int) []byte { return make([]byte, n) }

func sized(b []byte) []byte { return append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...) }

// text encodes an empty string as null.
func text(s string) []byte {
	if s == "" {
		return zeros(1)
	}
	return append(binary.BigEndian.AppendUint16([]byte{1}, uint16(len(s))), s...)
}
