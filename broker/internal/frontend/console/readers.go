package console

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
)

// readersWait is how long a page waits for readers. It reports the sources that take longer.
const readersWait = 3 * time.Second

// readersView is a list of readers.
type readersView struct {
	Rows    []readerRow
	Omitted int64
	// Missing says which readers are unavailable, and why.
	Missing []string
	Command string
}

type readerRow struct {
	readers.Reader
	Topic string
}

// Age is negative if it is unknown.
func (r readerRow) Age() time.Duration { return time.Duration(r.AgeMs) * time.Millisecond }

// Link is the address of the reader's page.
func (r readerRow) Link() string { return readerLink(r.Topic, r.Kind, r.Name) }

func readerLink(topic string, kind readers.Kind, name string) string {
	return link("/reader", "topic", topic, "kind", kind, "name", name)
}

// listReaders returns the readers of a topic, beginning with the largest backlog.
func listReaders(q *request, topic string) (readersView, error) {
	v := readersView{Command: command("topic", "readers", topic)}
	b, ok := q.broker.(api.Broker)
	if !ok {
		return v, api.Errorf(api.CodeInvalidRequest, "this broker does not list readers")
	}
	ctx, cancel := context.WithTimeout(q.Context(), readersWait)
	defer cancel()
	list, err := readers.Of(ctx, b, readers.ListRequest{Topic: topic})
	v.Omitted, v.Missing = list.Omitted, unavailableReaders(&list)
	slices.SortStableFunc(list.Readers, func(x, y readers.Reader) int { return cmp.Compare(y.Backlog, x.Backlog) })
	for _, r := range list.Readers {
		v.Rows = append(v.Rows, readerRow{r, topic})
	}
	return v, err
}

func unavailableReaders(list *readers.List) (sentences []string) {
	for _, u := range list.Unavailable {
		var titles []string
		for _, kind := range u.Kinds {
			titles = append(titles, kind.Title())
		}
		sentences = append(sentences, "Unavailable ("+strings.Join(titles, ", ")+"): "+u.Err.Error())
	}
	return sentences
}

// readersOf returns the first readers of a topic, for a page that also has other content.
func readersOf(q *request, topic string) readersView {
	v, err := listReaders(q, topic)
	if err != nil {
		v.Missing = append(v.Missing, "The readers are unavailable: "+err.Error())
	}
	shown := min(len(v.Rows), perPage)
	v.Omitted += int64(len(v.Rows) - shown)
	v.Rows = v.Rows[:shown]
	return v
}

// findReader returns the reader of a kind's family with exactly this name. missing says which figures are unavailable.
func findReader(
	ctx context.Context, b Broker, topic string, kind readers.Kind, name string,
) (_ readerRow, missing []string, _ error) {
	if kind.Family() == "" {
		return readerRow{}, nil, readers.UnknownKind(kind)
	}
	if name == "" {
		return readerRow{}, nil, api.Errorf(api.CodeInvalidRequest, "the name of a reader is required")
	}
	list, err := readers.Of(ctx, b.(api.Broker), readers.ListRequest{Topic: topic, Name: name})
	if err != nil {
		return readerRow{}, nil, err
	}
	sameFamily := func(k readers.Kind) bool { return k.Family() == kind.Family() }
	list.Unavailable = slices.DeleteFunc(list.Unavailable, func(u readers.Unavailable) bool {
		return !slices.ContainsFunc(u.Kinds, sameFamily)
	})
	for _, r := range list.Readers {
		if sameFamily(r.Kind) && r.Name == name {
			return readerRow{r, topic}, unavailableReaders(&list), nil
		}
	}
	if len(list.Unavailable) > 0 {
		return readerRow{}, nil, list.Unavailable[0].Err
	}
	return readerRow{}, nil, api.Errorf(api.CodeUnknownGroup, "topic %q has no %s %.300q", topic, kind.Title(), name)
}

// readerListView is the page of all readers, or of those of one topic.
type readerListView struct {
	readersView
	Pager
	Topic string
	Kind  readers.Kind
	Kinds []readers.Kind
}

func readerListPage(q *request) (any, string, error) {
	v := &readerListView{Topic: q.topicParam("topic"), Kind: readers.Kind(q.FormValue("kind")), Kinds: readers.Kinds()}
	filter := readers.Filter{Text: strings.TrimSpace(q.FormValue("find")), Kind: v.Kind}
	if v.Topic == "" {
		return v, "", v.search(q, filter)
	}
	var err error
	v.readersView, err = listReaders(q, v.Topic)
	rows := slices.DeleteFunc(v.Rows, func(r readerRow) bool { return v.Kind != "" && r.Kind != v.Kind })
	v.Rows, v.Pager = choose(q, rows, func(r readerRow) string { return bothNames(r.Name) })
	if err == nil && v.Total == 0 && v.Omitted > 0 && filter.Text != "" { // the reader may be among the omitted ones
		return v, "", v.search(q, filter)
	}
	return v, "", err
}

// search ranks readers by estimates, and then sorts those that are shown by their exact figures.
func (v *readerListView) search(q *request, filter readers.Filter) error {
	ctx, cancel := context.WithTimeout(q.Context(), readersWait)
	defer cancel()
	d, err := readers.Find(ctx, q.broker.(api.Broker), filter)
	if err != nil {
		return err
	}
	v.readersView = readersView{Omitted: d.Omitted, Command: findReadersCommand(filter)}
	if d.Incomplete > 0 {
		v.Missing = []string{"Readers of " + plural(d.Incomplete, "topic") + " may be missing. Each topic has its own list."}
	}
	entries := slices.DeleteFunc(d.Entries, func(e readers.Entry) bool { return v.Topic != "" && e.Topic != v.Topic })
	entries, v.Pager = choose(q, entries, func(e readers.Entry) string { return bothNames(e.Topic) + " " + e.Name })
	v.Rows = make([]readerRow, len(entries))
	eachOf(ctx, len(entries), func(ctx context.Context, i int) {
		e := entries[i]
		row, _, err := findReader(ctx, q.broker, e.Topic, e.Kind, e.Name)
		if err != nil { // the row then has only its name and stops
			row = readerRow{readers.New(e.Kind, e.Name), e.Topic}
			row.Stops = e.Stops
		}
		v.Rows[i] = row
	})
	slices.SortStableFunc(v.Rows, func(x, y readerRow) int { return cmp.Compare(y.Backlog, x.Backlog) })
	return nil
}

func findReadersCommand(f readers.Filter) string {
	var text, flags []string
	if f.Text != "" {
		text = []string{f.Text}
	}
	if f.Kind != "" {
		flags = []string{"--kind", string(f.Kind)}
	}
	return topicCommand("find-readers", text, flags...)
}
