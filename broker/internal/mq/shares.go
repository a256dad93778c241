package mq

import "github.com/flotilla-log/flotilla/broker/internal/base/pool"

type (
	// Holder is who is charged for a queue, its bindings and its messages.
	Holder = pool.Holder[Owner]
	// Shares counts the bytes of a pool by Holder.
	Shares = pool.Shares[Owner]
)
