package dispatch

import (
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/module/presence"
)

const (
	// prefetchMax limits a prefetch count. See held.go for a consumer without one.
	prefetchMax = 65535
	// unstoredMax is the number of settlements that may wait for the store before a queue stops delivering.
	unstoredMax = 65536
	// A Take asks for at most takeMax messages and takeBytes bytes.
	takeMax   = 1024
	takeBytes = 1 << 20
	// pageMax limits the messages of an mq.Page, which also ends with the message that reaches pageBytes.
	pageMax   = 256
	pageBytes = 512 << 10
	// groupsMax is the number of groups beyond which a consumer loses those without unsettled messages.
	groupsMax = 16384

	// messageSteps limits the work of all selectors of a queue for one message, and each has an equal part. A selector
	// that needs more does not match, until the queue has fewer selectors.
	messageSteps = 4_000_000
	// lockSteps is the work of selectors after which a home releases its lock.
	lockSteps = 100_000

	// A consumer's window limits the bytes that are delivered and not yet written. It doubles while the client reads,
	// and falls to windowMin when half of its budget is in use.
	windowMin   = 32 << 10
	windowFirst = 256 << 10
	windowMax   = 4 << 20

	// batchBytes is the size at which a link ends a batch. With linkBytes waiting, its consumers get no more messages.
	batchBytes = 2 << 20
	linkBytes  = 8 << 20

	// sweepEvery is the interval of pings, and of the checks of leases and consumer timeouts.
	sweepEvery = time.Second
	// peerTimeout is how long a broker may be unreachable, although its lease holds, before it loses its locks.
	peerTimeout = presence.HeardTimeout
	// handoverWait is how long the next single active consumer waits for a cancelled one to settle its messages.
	handoverWait = time.Second
	// drainWait is how long the last consumer of an auto-delete queue waits for the queue's dead letters.
	drainWait = time.Second
	// releaseWait is how long a closing connection waits for its queues.
	releaseWait = time.Second
)

// limits are sizes in bytes, for the whole broker.
type limits struct{ volatile, unwritten, reading int64 }

func limitsFor(memory int64) limits {
	if memory <= 0 {
		memory = 4 << 30
	}
	return limits{
		volatile:  max(memory/8, 32<<20),
		unwritten: min(max(memory/32, 8<<20), 128<<20),
		reading:   min(max(memory/64, 4*takeBytes), 64<<20),
	}
}
