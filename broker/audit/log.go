package audit

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

const (
	// foldFor is how long the same event of the same caller is counted, and not written again.
	foldFor = time.Minute
	// foldMax bounds how many events are told apart meanwhile. Those beyond are counted together.
	foldMax = 250
	// onMax is how many names a folded event keeps.
	onMax = ops.NamesMax
	// queueMax bounds the lines that wait to be written.
	queueMax = 4096
	// changeWait is how long a change waits for a place among them. Other events do not wait.
	changeWait = 100 * time.Millisecond
)

// Options say where lines go.
type Options struct {
	Broker api.BrokerID
	// Path is the file; empty: none. When it has MaxBytes it is renamed to Path.1, in the place of the one before.
	Path     string
	MaxBytes int64
	// Publish, if not nil, gets each line as well, in order, one call after the other. It may take its time.
	Publish func(lines [][]byte) error
	// Lost is told of each event for which there was no time or space.
	Lost   func(n int)
	Logger hclog.Logger
}

// Log writes events. Open makes it, Close ends it; a nil Log writes nothing.
//
// Goroutines: write writes the file, and publish gives lines to Options.Publish, so that neither waits for the other.
type Log struct {
	opts    Options
	file    *file // nil: none
	lines   chan []byte
	publish chan []byte
	stop    chan struct{}
	wg      sync.WaitGroup

	mu     sync.Mutex
	folded map[foldKey]*Event
	lost   int // not yet told in a line
}

// foldKey is what folded events have in common. Names that anybody can make up are not part of it.
type foldKey struct {
	kind                                Kind
	action, outcome, principal, claimed string
	host, listener                      string
}

// Open opens the file.
func Open(opts Options) (*Log, error) {
	l := &Log{opts: opts, lines: make(chan []byte, queueMax), stop: make(chan struct{}), folded: map[foldKey]*Event{}}
	if opts.Path != "" {
		var err error
		if l.file, err = openFile(opts.Path, opts.MaxBytes); err != nil {
			return nil, err
		}
	}
	if opts.Publish != nil {
		l.publish = make(chan []byte, queueMax)
		l.wg.Go(l.publishAll)
	}
	l.wg.Go(l.write)
	return l, nil
}

// Close writes what is left.
func (l *Log) Close() {
	if l == nil {
		return
	}
	l.unfold(time.Time{})
	close(l.stop)
	l.wg.Wait()
}

// add writes an event, or counts it if the same was written lately. Changes are written each by itself.
func (l *Log) add(e Event) {
	if l == nil {
		return
	}
	e.Time, e.Broker = time.Now().UTC(), l.opts.Broker
	if e.Kind == Change {
		l.enqueue(e, changeWait)
	} else if !l.fold(e) {
		l.enqueue(e, 0)
	}
}

// fold says whether the event was counted, and needs no line of its own. The first event on each resource gets a line,
// for up to onMax resources.
func (l *Log) fold(e Event) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	key := foldKey{e.Kind, e.Action, e.Outcome, e.Principal, e.Claimed, e.Host, e.Listener}
	same := l.folded[key]
	if same == nil && len(l.folded) >= foldMax {
		// Whoever comes from many addresses does not get a line for each.
		key = foldKey{kind: e.Kind, outcome: e.Outcome, listener: e.Listener}
		e.Action, e.Principal, e.Claimed, e.Host, e.ClientID = "", "", "", "", ""
		same = l.folded[key]
	}
	if same == nil {
		first := e
		first.On = slices.Clone(e.On)
		l.folded[key] = &first
		return false
	}
	known := len(same.On)
	for _, name := range e.On {
		if len(same.On) < onMax && !slices.Contains(same.On, name) {
			same.On = append(same.On, name)
		}
	}
	if len(same.On) > known {
		return false
	}
	same.Repeated++
	return true
}

// unfold writes what was counted and began before a time; the zero time: all.
func (l *Log) unfold(before time.Time) {
	var due []Event
	l.mu.Lock()
	for key, e := range l.folded {
		if before.IsZero() || e.Time.Before(before) {
			delete(l.folded, key)
			if e.Repeated > 0 {
				due = append(due, *e)
			}
		}
	}
	l.mu.Unlock()
	for _, e := range due {
		e.Time = time.Now().UTC()
		l.enqueue(e, 0)
	}
}

func (l *Log) enqueue(e Event, wait time.Duration) {
	line := e.line()
	select {
	case l.lines <- line:
		return
	default:
	}
	if wait > 0 {
		t := time.NewTimer(wait)
		defer t.Stop()
		select {
		case l.lines <- line:
			return
		case <-t.C:
		}
	}
	l.lose(1)
}

func (l *Log) lose(n int) {
	l.mu.Lock()
	l.lost += n
	l.mu.Unlock()
	l.opts.Lost(n)
}

// write writes lines until Close, and then those that are there.
func (l *Log) write() {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	if l.file != nil {
		defer l.file.close()
	}
	if l.publish != nil {
		defer close(l.publish)
	}
	for {
		select {
		case line := <-l.lines:
			l.put(line)
		case now := <-tick.C:
			l.unfold(now.Add(-foldFor))
			l.tellLost()
		case <-l.stop:
			for len(l.lines) > 0 {
				l.put(<-l.lines)
			}
			l.tellLost()
			return
		}
	}
}

func (l *Log) put(line []byte) {
	if l.file != nil {
		if err := l.file.write(line); err != nil {
			l.lose(1)
			if l.file.warn() {
				l.opts.Logger.Error("the audit log cannot be written", "file", l.opts.Path, "error", err)
			}
		}
	}
	if l.publish == nil {
		return
	}
	select {
	case l.publish <- line:
	default:
		l.lose(1)
	}
}

func (l *Log) tellLost() {
	l.mu.Lock()
	n := l.lost
	l.lost = 0
	l.mu.Unlock()
	if n > 0 {
		l.put(Event{Time: time.Now().UTC(), Broker: l.opts.Broker, Kind: Lost, Repeated: n}.line())
	}
}

// publishMax is how many bytes are published at once, give or take a line.
const publishMax = 256 << 10

func (l *Log) publishAll() {
	for line := range l.publish {
		batch, size := [][]byte{line}, len(line)
		for len(l.publish) > 0 && size < publishMax {
			line = <-l.publish
			batch, size = append(batch, line), size+len(line)
		}
		if err := l.opts.Publish(batch); err != nil {
			l.lose(len(batch))
			l.opts.Logger.Warn("could not write audit events to the audit topic", "lines", len(batch), "error", err)
		}
	}
}
