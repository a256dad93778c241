package dispatch

import (
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
	"github.com/flotilla-log/flotilla/broker/queue"
)

// pendingUse adds up the pending acknowledgements of the partitions that this broker leads.
func (s *Service) pendingUse() (sum cursor.PendingUse) {
	if !s.ready.Load() {
		return sum
	}
	for _, h := range s.route.Replicas().All() {
		if q, leads := h.Service().(*queue.Service); leads {
			use := CursorsOf(q).PendingUse()
			sum.Size, sum.Bytes, sum.Largest = sum.Size+use.Size, sum.Bytes+use.Bytes, max(sum.Largest, use.Largest)
		}
	}
	return sum
}

// PendingRanges counts the acknowledgements in open transactions as their limit does, in the partitions led here.
func (s *Service) PendingRanges() float64 { return float64(s.pendingUse().Size) }

// PendingRatio returns the largest part of the limit on pending acknowledgements that a user has in one partition.
func (s *Service) PendingRatio() float64 { return float64(s.pendingUse().Largest) / pendingMax }

// TransactionBytes estimates the memory of pending acknowledgements and of transactions in doubt in those partitions.
func (s *Service) TransactionBytes() float64 {
	return float64(s.pendingUse().Bytes + s.inDoubt.bytes.Load())
}

// TransactionsInDoubt counts the transactions with a send of unknown outcome, once for each partition.
func (s *Service) TransactionsInDoubt() float64 { return float64(s.inDoubt.transactions.Load()) }
