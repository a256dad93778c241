package console

import (
	"context"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
)

// readersWait is how long a topic's page waits for its readers. It reports the sources that take longer.
const readersWait = 3 * time.Second

// readersView is the list of readers on a topic's page.
type readersView struct {
	Rows    []readerRow
	Omitted int64
	// Missing says which readers are unavailable, and why.
	Missing []string
	Command string
}

type readerRow struct {
	readers.Reader
	Link string // to the reader's own page, if it has one
}

// Age is negative if it is unknown.
func (r readerRow) Age() time.Duration { return time.Duration(r.AgeMs) * time.Millisecond }

func readersOf(q *request, topic string) readersView {
	b, ok := q.broker.(api.Broker)
	if !ok {
		return readersView{Missing: []string{"This broker does not list readers."}}
	}
	ctx, cancel := context.WithTimeout(q.Context(), readersWait)
	defer cancel()
	list, err := readers.Of(ctx, b, readers.ListRequest{Topic: topic})
	v := readersView{Omitted: list.Omitted, Command: command("topic", "readers", topic)}
	if err != nil {
		v.Missing = append(v.Missing, "The readers are unavailable: "+err.Error())
	}
	for _, u := range list.Unavailable {
		var titles []string
		for _, kind := range u.Kinds {
			titles = append(titles, kind.Title())
		}
		v.Missing = append(v.Missing, "Unavailable ("+strings.Join(titles, ", ")+"): "+u.Err.Error())
	}
	for _, r := range list.Readers {
		row := readerRow{Reader: r}
		if r.Kind == readers.ConsumerGroup {
			row.Link = link("/group", "name", r.Name)
		}
		v.Rows = append(v.Rows, row)
	}
	return v
}
