package jms

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// A connection holds a name, such as its client ID, as an exclusive queue. The name is thus unique in the cluster and
// the tenant, and becomes free with the connection or with its broker's lease.

const (
	instanceArgument = "x-jms-instance"
	// claimWait is how long a claim waits for a holder that may be closing, and takeoverWait for one that is.
	claimWait    = time.Second
	takeoverWait = 15 * time.Second
)

func digest(parts ...string) string {
	var b []byte
	for _, part := range parts {
		b = mq.AppendLong(b, part)
	}
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:16])
}

func claimName(kind, name string) string {
	if full := mq.ClaimPrefix + kind + "." + name; len(full) <= mq.MaxName {
		return full
	}
	return mq.ClaimPrefix + kind + "-" + digest(name)
}

// markerArguments describe a queue that only holds a name.
func markerArguments() mq.Table { return mq.Table{"x-max-length": int64(0)} }

// claim declares an exclusive queue. The refusal is mq.Locked if another client has it.
func (c *Conn) claim(name string, arguments mq.Table) error {
	if c.instance != "" {
		arguments[instanceArgument] = c.instance
	}
	definition := mq.QueueDefinition{Name: inVHost(name), Exclusive: true, Arguments: arguments}
	for began, wait := time.Now(), claimWait; ; {
		_, err := c.declare(nil, definition)
		if mq.RefusalOf(err) != mq.Locked || time.Since(began) > wait {
			return err
		}
		if wait == claimWait && c.closePredecessor(name) {
			wait = takeoverWait
		}
		if !server.Pause(c.ctx, claimWait/20) {
			return context.Cause(c.ctx)
		}
	}
}

// closePredecessor disconnects the holder of a name if that is an earlier connection of the same client.
func (c *Conn) closePredecessor(name string) bool {
	q, err := c.find(name)
	if err != nil || q.Arguments[instanceArgument] != c.instance {
		return false
	}
	_, err = invoke(c.ctx, c, mq.OpCloseConnection, mq.Topology.CloseConnection,
		mq.CloseConnection{Owner: q.Owner, Reason: "the client has reconnected"})
	return err == nil
}
