package pulsar

import (
	"math"

	"github.com/flotilla-log/flotilla/proto/record"
)

// Ledger is the ledger ID of all messages in a topic. Clients discard a message whose ID is not above the last one that
// they have read, so a recreated topic needs a higher ledger ID than its predecessor.
type Ledger int64

// LedgerOf returns the ledger of a topic with the given api.TopicMetadata.Incarnation.
func LedgerOf(incarnation int64) Ledger { return Ledger(incarnation + 1) }

// EntryID converts a client's message ID to a position. An ID from another topic skips no message of this one.
func (l Ledger) EntryID(ledger, entry int64) record.Offset {
	switch ledger {
	case int64(l):
		return max(record.Offset(entry), Earliest)
	case math.MaxInt64:
		return Latest
	}
	return Earliest
}
