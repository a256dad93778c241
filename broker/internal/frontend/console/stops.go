package console

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
)

// stopsOf returns the entries of queues. An entry that is missing has no stops.
func (q *request) stopsOf(refs ...api.QueueRef) (map[api.QueueRef]readers.Entry, error) {
	d, err := readers.StopsOf(q.Context(), whole(q.broker), refs...)
	entries := map[api.QueueRef]readers.Entry{}
	for _, e := range d.Entries {
		entries[e.QueueRef()] = e
	}
	return entries, err
}
