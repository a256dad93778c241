// Package pulsar serves Apache Pulsar's binary protocol. Producers and consumers connect to their partition's leader.
//
// A connection has a reader, which handles sends, acknowledgements and permits in order. Each other request, each
// producer and each consumer has a goroutine, and writes its own frames.
package pulsar

import (
	"cmp"
	"errors"
	"sync"
	"time"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/admin"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/proto/units"
)

const (
	protocolVersion = 20
	// framePadding is what a frame may have beyond the largest message.
	framePadding = 10 << 10
	// loginFrameMax limits the first frame, and commandMax the command in any other.
	loginFrameMax = 64 << 10
	commandMax    = 1 << 20
	nameMax       = 255
	// These limit a connection. Its reader waits at the first two.
	pendingBytesMax = 8 << 20
	requestsMax     = 1000
	handlesMax      = 10_000 // producers, and as many consumers and watchers

	// operationTimeout is shorter than that of clients, so that they learn the reason.
	operationTimeout = 25 * time.Second
	retryPause       = 50 * time.Millisecond
	pingInterval     = 30 * time.Second
)

// Protocol is the entry for the registry.
var Protocol = &server.Protocol{
	Name: "pulsar", Title: "Pulsar", Listener: "PULSAR", Audience: server.Leaders,
	Flags: func(fs *pflag.FlagSet) {
		fs.String("advertise-pulsar-addr", "", "host or host:port that Pulsar lookups return for this broker")
		fs.String("pulsar-max-message-bytes", "5MiB", "largest Pulsar message, batch or chunk")
	},
	Start: start,
}

type listener struct {
	*server.Server
	host       server.Host
	admin      *admin.Service
	maxMessage int
	grants     sync.Map // *grant -> nil
	watchers   *watchers
	// handleMemory is for producers and consumers.
	handleMemory *server.Budget

	mu     sync.Mutex
	topics map[pulsar.Leader]*topic
	// histories has those of all topics, and those that relieveHistories has loaded.
	histories map[pulsar.Leader]*history
}

func start(front *server.Server, h server.Host) error {
	size, err := units.ParseSize(h.Flags.Lookup("pulsar-max-message-bytes").Value.String())
	if err != nil || size < 1<<10 {
		return errors.New("--pulsar-max-message-bytes must be a size of at least 1KiB")
	}
	s := &listener{Server: front, host: h, admin: admin.New(front, h), topics: map[pulsar.Leader]*topic{},
		histories:  map[pulsar.Leader]*history{},
		maxMessage: int(min(size, int64(max(h.MaxMessageBytes-2*framePadding, h.MaxMessageBytes/2))))}
	s.admin.BatchBytes = max(s.admin.BatchBytes, min(s.maxMessage*3/2, h.MaxMessageBytes))
	s.handleMemory = front.NewStatePool("handles", cmp.Or(front.Plan.Limit/8, handleMemoryDefault))
	s.watchers = newWatchers(cmp.Or(front.Plan.Limit/32, 128<<20))
	s.watchers.warning = pool.NewWarning(front.Logger, watchersPool)
	front.Pools = append(front.Pools, s.watchers.usage)
	s.Go(func() { h.FollowTopics(s.Stopping, s.metadataChanged) })
	s.Go(s.followPolicies)
	s.Go(s.relieveHistories)
	front.HandleTCP(s.serve)
	return nil
}
