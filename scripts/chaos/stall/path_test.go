package stall

import (
	"context"
	"net"

	"github.com/flotilla-log/flotilla/client"
)

// path is one way in which a message reaches a client. Healthy and stalled clients run the same functions, and only
// their connections differ. A function must therefore connect with actor.dial, and must have no timeout, heartbeat or
// reconnection of its own.
type path struct {
	// listener is the NAME in the broker's flag --NAME-addr.
	listener, name string

	// create makes the destination a.destination. If it is nil, that is a topic with one partition.
	create func(ctx context.Context, a *actor) error
	// send returns when the broker has acknowledged all bodies, which are letters and digits. It gets at most 1,000
	// bodies and 1 MB at a time. If it is nil, the native client writes them to the topic a.destination.
	send func(ctx context.Context, a *actor, bodies [][]byte) error
	// receive asks for as much as the protocol allows, calls a.asked, and then passes what arrives to a.got until an
	// error. If it is nil, the path is only for senders.
	receive func(ctx context.Context, a *actor) error

	// stallSenders adds the cases in which clients stop in the middle of send. Of the paths that have the same send,
	// one sets it.
	stallSenders bool
	// live says that a client gets only the messages that are sent after it has asked.
	live bool
	// waits says that the broker rightly sends nothing to a stalled client.
	waits bool
	// competing says that each message goes to only one client, so that the backlog must be longer.
	competing bool
	// largeBytes, largeCount and tinyCount replace the default size and numbers of messages, unless they are 0.
	largeBytes, largeCount, tinyCount int
	// publishes says that the readers first publish what they then do not read. With tiny messages, that takes the
	// broker's processors for seconds, so the readers count as stalled only when it is done.
	publishes bool
}

// actor is one client of a path.
type actor struct {
	// destination is the name of the topic or queue, in lower-case letters and digits. The stalled clients of a path
	// share one, and each healthy client has its own.
	destination string
	// id is unique in the cluster, and also has only lower-case letters and digits.
	id string
	// bodyBytes is the size of the messages.
	bodyBytes int
	// stalls is false for a healthy client, and for the one that creates and fills a destination.
	stalls bool
	// native is shared, and never stalls.
	native *client.Client

	// addr returns the address of one of the listeners of the client's broker.
	addr func(listener string) string
	// leader is addr for the broker that leads all partitions. It is for protocols in which brokers do not forward.
	leader func(listener string) string
	// dial returns a connection that is closed when the client ends. It ignores deadlines.
	dial func(addr string) (net.Conn, error)
	// listen is dial for a client to which the broker connects.
	listen func() (net.Listener, error)
	// asked tells the test that the client needs no further answer to get messages. From then on, each Read of a
	// stalled client blocks. It can still write.
	asked func()
	// awaitOthers returns when all stalled clients of the case have asked. Only a stalled reader has it.
	awaitOthers func()
	// got takes a body, or any data that contains whole bodies, plain or in base64.
	got func(data []byte)
}
