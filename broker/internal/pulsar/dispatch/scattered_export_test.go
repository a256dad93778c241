package dispatch

import "github.com/flotilla-log/flotilla/broker/internal/pulsar"

// BytesRead returns how much has been read of a leader's partition.
func BytesRead(l pulsar.Leader) int64 {
	_, read := l.(*leader).log.Traffic()
	return read
}
