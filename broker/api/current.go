package api

import (
	"context"
	"time"
)

// CurrentWait bounds how long a change waits for current metadata. It outlasts an election of the metadata's leader, as
// the change itself does: librdkafka does not repeat a deletion that was refused.
const CurrentWait = 30 * time.Second

// AwaitCurrent brings a broker's metadata up to date. A front end calls it before it reads what it makes a change of.
// Otherwise the change could undo one that another broker has confirmed a moment ago. CodeControllerNotAvailable.
func AwaitCurrent(ctx context.Context, b interface{ SyncMetadata(context.Context) bool }) error {
	const pause = 50 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, CurrentWait)
	defer cancel()
	for !b.SyncMetadata(ctx) {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return Errorf(CodeControllerNotAvailable,
				"this broker cannot tell at the moment whether its metadata is up to date: try again shortly")
		}
	}
	return nil
}
