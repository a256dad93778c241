package mq

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/ops/destination"
)

// These functions tell package explain what the checks of this package ask for. They take stored names.

// AccessToPublish is what Publish needs for a message with one routing key.
func AccessToPublish(exchange Name, key string) destination.Access { return sending(exchange, key) }

// AccessToConsume is what Consume needs for a queue that the connection does not own. source is Queue.Source.
func AccessToConsume(queue Name, source string) (byName destination.Access, further []ops.Need) {
	a := queueAccess{objectAccess(api.OpRead, queue, source != ""), source}
	for _, r := range a.ofSubscription() {
		further = append(further, ops.Need{Operation: r.op, Type: r.kind, Name: r.name})
	}
	return a.Access, further
}
