package grpcapi

import (
	"sync"
	"time"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

type sentResponse struct {
	msg     *pb.ProduceResponse
	bytes   int64
	arrived time.Time // of the request
}

// responseQueue passes the responses of a ProduceStream to its sender, and never blocks whoever completes an append.
// It grows with the requests in flight. A channel would take the memory for all of them when the stream opens.
type responseQueue struct {
	ready chan struct{} // has a value when take has something new

	mu      sync.Mutex
	waiting []sentResponse
	closed  bool
}

func newResponseQueue() *responseQueue { return &responseQueue{ready: make(chan struct{}, 1)} }

func (q *responseQueue) add(r sentResponse) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = append(q.waiting, r)
	q.signal()
}

func (q *responseQueue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	q.signal()
}

func (q *responseQueue) signal() {
	select {
	case q.ready <- struct{}{}:
	default:
	}
}

// take returns the waiting responses, and whether more can follow. It reuses the memory of spare.
func (q *responseQueue) take(spare []sentResponse) (responses []sentResponse, open bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	responses, q.waiting = q.waiting, spare[:0]
	return responses, !q.closed
}
