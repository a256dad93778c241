package dispatch

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
)

// docs/reference/limits.md lists those that clients can reach.
const (
	nameBytesMax       = 512
	propertiesBytesMax = 4 << 10
	producersBytesMax  = 1 << 20
	hashRangesMax      = 1024   // of a consumer
	unackedMax         = 50_000 // messages of a Shared or Key_Shared consumer
	consumersMax       = 2000   // of a subscription
	subscriptionsMax   = 2000   // durable ones of a partition, and non-durable ones of each user
	readersMax         = 8000   // non-durable subscriptions of a partition

	// rangesMax limits the acknowledged ranges of a subscription. They are one sorted list, which a mirror copies whole.
	rangesMax = 1_000_000
	// partitionFactor gives the limit of all subscriptions of a partition.
	partitionFactor = 4
	// Under a memory limit, a subscription's ranges may fill 1/rangesShare of their pool, but at least rangesMin.
	rangesMin, rangesShare = 250_000, 8

	// A subscription tracks up to openMax entries, and openMin if the broker's budget is used up.
	openMin, openMax = 1000, 200_000
	itemBytes        = 128
	// delayedMax of those entries may be scheduled before some move to pages.
	delayedMax = 50_000
	// pagesMax limits cursor.Pages.Size of a partition, and of a non-durable subscription.
	pagesMax = 250_000
	// outboxBytes is the memory after which a consumer gets no more until it has called Next.
	outboxBytes = 1 << 20
)

func invalid(format string, args ...any) error {
	return api.Errorf(api.CodeInvalidRequest, format, args...)
}

func checkName(name string) error {
	if name == "" || len(name) > nameBytesMax || strings.ToValidUTF8(name, "") != name {
		return invalid("a subscription name must be 1 to %d bytes of UTF-8", nameBytesMax)
	}
	return nil
}

func encodeProperties(properties map[string]string) ([]byte, error) {
	if len(properties) == 0 {
		return nil, nil
	}
	b, err := json.Marshal(properties)
	if len(b) > propertiesBytesMax {
		return nil, invalid("properties of %d bytes exceed the limit of %d", len(b), propertiesBytesMax)
	}
	return b, err
}

func checkConsumer(req *pulsar.SubscribeRequest) error {
	switch {
	case req.Type < pulsar.Exclusive || req.Type > pulsar.KeyShared:
		return invalid("unknown subscription type %d", req.Type)
	case max(len(req.Name), len(req.Version)) > nameBytesMax:
		return invalid("a consumer's name and version may have %d bytes each", nameBytesMax)
	case len(req.Ranges) > hashRangesMax || req.Type == pulsar.KeyShared && req.Sticky && len(req.Ranges) == 0:
		return api.Errorf(pulsar.CodeRanges, "a sticky consumer needs 1 to %d hash ranges", hashRangesMax)
	}
	_, err := encodeProperties(req.Metadata)
	return cmp.Or(err, checkName(req.Subscription), checkRanges(slices.Clone(req.Ranges)))
}
