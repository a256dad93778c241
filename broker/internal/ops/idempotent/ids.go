package idempotent

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
)

// Any fetch shows the broker's producer IDs, and the next ones are easy to guess. A client that wrote under one could
// fence the broker, or make its batches pass for duplicates. So the broker's IDs lie in ranges that no client may use,
// and a leader tells them by their value, without any state:
//
//	from                    whose
//	1                       clients', allocated below feature.MirroredState
//	ownOffset               the broker's, likewise
//	portableIDs             clients'. A cluster's range begins at one of the next 2^51 numbers
//	portableIDs+ownOffset   the broker's
//
// Earlier releases gave the broker IDs from the clients' ranges. The state that stores such an ID replaces it after its
// next use.
const (
	// portableIDs is partition.FirstPortableProducerID, which this layer may not import.
	portableIDs = 1 << 52
	// ownOffset leaves 2^44 numbers for a range that begins at the very end. A restore skips up to 2^40.
	ownOffset = 1<<51 + 1<<44
)

// IDSource allocates producer IDs.
type IDSource interface {
	InitProducer(context.Context) (api.ProducerID, error)
}

// NewID allocates a producer ID for the broker itself.
func NewID(ctx context.Context, source IDSource) (api.ProducerID, error) {
	id, err := source.InitProducer(ctx)
	if err != nil {
		return api.ProducerID{}, err
	}
	return api.ProducerID{ID: OwnID(id.ID)}, nil
}

// OwnID returns the broker's ID for an allocated one, which no client may get then.
func OwnID(allocated int64) int64 { return allocated + ownOffset }

// IsOwn reports whether an ID is reserved for brokers.
func IsOwn(id int64) bool { return id >= ownOffset && id < portableIDs || id >= portableIDs+ownOffset }

// Allocated undoes OwnID, and returns a client's ID as it is. Its results rise in the order of allocation.
func Allocated(id int64) int64 {
	if IsOwn(id) {
		return id - ownOffset
	}
	return id
}

// RefuseOwn returns an error if a client has named an ID that is reserved for brokers.
func RefuseOwn(id int64) error {
	if IsOwn(id) {
		return api.Errorf(api.CodeClusterNotAuthorized, "the producer ID %d is reserved for brokers", id)
	}
	return nil
}
