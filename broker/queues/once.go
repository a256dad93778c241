package queues

import (
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/flotilla-log/flotilla/broker/api"
)

// callID is the same in all attempts of one call. It is 0 in requests of older brokers.
type callID uint64

func newCallID() callID { return callID(rand.Uint64() | 1) }

// doneMax is how many calls doneCalls remembers. A call counts once for each partition.
const doneMax = 4096

// doneCalls are the last purges, seeks and drops that this broker has carried out. An attempt that was given up may
// arrive after a later one has succeeded. Carried out again, it would end messages that were sent since, or bring back
// those that were settled since.
type doneCalls struct {
	mu   sync.Mutex
	list []doneCall // the oldest first
}

type doneCall struct {
	id        callID
	partition api.PartitionID
}

// once calls f, unless f has succeeded for the same call and partition before.
func (d *doneCalls) once(id callID, partition api.PartitionID, f func() error) error {
	call := doneCall{id, partition}
	d.mu.Lock()
	done := slices.Contains(d.list, call)
	d.mu.Unlock()
	if done {
		return nil
	}
	if err := f(); err != nil || id == 0 {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.list = append(d.list[max(len(d.list)+1-doneMax, 0):], call)
	return nil
}
