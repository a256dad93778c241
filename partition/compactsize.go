package partition

import (
	"fmt"

	"github.com/flotilla-log/flotilla/proto/record"
)

// fitBatch bounds a batch from which compaction has removed records. Such a batch is compressed anew, and can be many
// times larger than the original if the producer used larger blocks or a larger window.
//
// A batch above target bytes is compressed again with stronger settings. It may still exceed the target, as in Kafka:
// a fetch always returns its first batch whole. A batch above limit bytes might be impossible to replicate, so the
// result is ErrTooLarge. Keeping the original instead would bring a deleted key back once its tombstone is removed.
func fitBatch(batch []byte, target, limit, decompressedBytes int) ([]byte, error) {
	if len(batch) <= target {
		return batch, nil
	}
	batch, err := record.Shrink(batch, decompressedBytes)
	if err == nil && len(batch) > limit {
		return nil, fmt.Errorf("%w: a batch would grow to %d bytes; the limit is %d", ErrTooLarge, len(batch), limit)
	}
	return batch, err
}
