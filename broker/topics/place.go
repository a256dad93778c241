package topics

import (
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/controller"
)

// AllowOffline returns Topics that can create a topic while a minority of its replicas would be on offline brokers. It
// is for clients that create topics in their normal work. The result is closed with ts.
func (ts *Topics) AllowOffline() *Topics {
	lenient := *ts
	lenient.allowOffline = true
	return &lenient
}

// place chooses the brokers of a new topic. It uses as few offline brokers as it can, and none as a preferred leader.
func (ts *Topics) place(partitions int32, rf int16) ([][]api.BrokerID, error) {
	view := ts.cfg.View()
	assignment, refusal := controller.Place(view, nil, partitions, rf)
	if refusal == nil || !ts.allowOffline {
		return assignment, refusal
	}
	offline := slices.DeleteFunc(slices.Sorted(maps.Keys(view.State.Brokers)), func(id api.BrokerID) bool {
		return view.Alive[id] || view.State.Brokers[id].Draining
	})
	for n := 1; n <= len(offline) && 2*n < int(rf); n++ {
		if assignment, err := controller.Place(view, nil, partitions, rf-int16(n)); err == nil {
			for i := range assignment {
				assignment[i] = slices.Concat(assignment[i], offline[:n])
			}
			return assignment, nil
		}
	}
	return nil, refusal
}
