package mirroring

import (
	"fmt"

	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
)

// deferredBytesMax bounds the groups that a pass keeps.
const deferredBytesMax = 128 << 20

// Deferred keeps the groups of a pass until all of their members are copied. A group settles a message with QoS 2 when
// a member stores its flight, so a group that advanced first would skip the message in a failover.
type Deferred struct {
	// Pages are imported after the last page of the pass, as answers to its first request.
	Pages [][]byte
	bytes int
}

// Add takes each page of the pass, and the After of its request. Target.Plan advances the groups of the last page.
func (d *Deferred) Add(page *Page, after state.Item) error {
	groups := Page{Partitions: page.Partitions}
	for _, e := range page.Entries {
		if page.More() && e.Item.Kind == state.GroupItem && len(e.Body) > 0 && page.covers(after, e.Item) {
			groups.Entries = append(groups.Entries, e)
		}
	}
	if len(groups.Entries) == 0 {
		return nil
	}
	encoded := groups.Encode()
	d.bytes += len(encoded)
	if d.bytes > deferredBytesMax {
		return fmt.Errorf("the source's shared MQTT subscriptions exceed %d MiB", deferredBytesMax>>20)
	}
	d.Pages = append(d.Pages, encoded)
	return nil
}
