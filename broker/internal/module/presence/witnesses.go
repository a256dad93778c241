package presence

import (
	"context"
	"sync"

	"github.com/flotilla-log/flotilla/broker/api"
)

// Witnesses keeps a leader whose own network fails from ending the leases of healthy brokers. A broker stays Absent
// only if other brokers miss it too. At most one question about each broker is under way.
type Witnesses struct {
	// Own is what this broker observes.
	Own Func
	// Miss asks other brokers, and reports whether they have confirmed that they do not hear a broker.
	Miss func(context.Context, api.BrokerID) bool
	// Go runs a question until its context ends.
	Go func(func(context.Context))

	asking, doubted sync.Map // api.BrokerID -> bool
}

// Of is a Func. It returns Stalled for an Absent broker if the last question has not confirmed the absence.
func (w *Witnesses) Of(id api.BrokerID) State {
	state := w.Own(id)
	if state != Absent {
		w.doubted.Delete(id)
		return state
	}
	_, busy := w.asking.LoadOrStore(id, true)
	if !busy {
		w.Go(func(ctx context.Context) {
			defer w.asking.Delete(id)
			confirmed := w.Miss(ctx, id)
			w.doubted.Store(id, !confirmed)
		})
	}
	if doubted, _ := w.doubted.Load(id); doubted == true {
		return Stalled
	}
	return Absent
}
