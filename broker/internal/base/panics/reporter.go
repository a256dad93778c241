package panics

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
)

// The tasks in which panics are recovered. They are the values of a metric's label.
const (
	Kafka   = "kafka"
	GRPC    = "grpc"
	SQS     = "sqs"
	PubSub  = "pubsub"
	Console = "console"
	Metrics = "metrics"
	Peer    = "peer" // a request from another broker

	Compaction = "compaction"
	Retention  = "retention"
	Scrub      = "scrub"
	Service    = "service" // the goroutines of a queue, a group coordinator or a transaction coordinator
	Replica    = "replica" // applying entries, writing checkpoints, and the duties of a leader

	Background = "background" // work that belongs to no single connection or replica
)

// Tasks lists all tasks.
var Tasks = []string{
	Kafka, GRPC, SQS, PubSub, Console, Metrics, Peer, Compaction, Retention, Scrub, Service, Replica, Background,
}

const (
	// logInterval is the shortest time between two stacks of the same task and function. Clients retry at once.
	logInterval = 10 * time.Second
	// recentFor is how long Recent lists a panic.
	recentFor = 15 * time.Minute
)

// Reporter recovers and reports the panics of one broker. It is safe for concurrent use. A nil Reporter recovers
// nothing.
type Reporter struct {
	log    hclog.Logger
	count  func(task string)
	before func(task, subject string)

	mu   sync.Mutex
	seen map[origin]occurrences // bounded by the number of functions in the program
}

type origin struct{ task, site string }

type occurrences struct {
	count        int
	last, logged time.Time
}

// NewReporter returns a Reporter that calls count for each panic. If before is not nil, Run calls it before each
// function, so that tests can inject panics.
func NewReporter(log hclog.Logger, count func(task string), before func(task, subject string)) *Reporter {
	return &Reporter{log: log, count: count, before: before, seen: map[origin]occurrences{}}
}

// Run calls f. If f panics, Run reports the panic and returns it as an *Error. subject names the partition or the kind
// of request for the log.
func (r *Reporter) Run(task, subject string, f func()) error {
	if r == nil {
		f()
		return nil
	}
	caught := Catch(func() {
		if r.before != nil {
			r.before(task, subject)
		}
		f()
	})
	if caught == nil {
		return nil
	}
	r.report(task, subject, caught)
	return caught
}

// Call is Run for a function that can fail. It returns the panic, or else the error of f.
func (r *Reporter) Call(task, subject string, f func() error) (err error) {
	if caught := r.Run(task, subject, func() { err = f() }); caught != nil {
		return caught
	}
	return err
}

// Handler reports the panics of h and closes their connections.
func (r *Reporter) Handler(task string, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if r.Run(task, req.Method, func() { h.ServeHTTP(w, req) }) != nil {
			panic(http.ErrAbortHandler)
		}
	})
}

func (r *Reporter) report(task, subject string, e *Error) {
	if count, due := r.note(origin{task, e.site}); due {
		r.log.Error("recovered panic", "task", task, "subject", subject, "count", count,
			"panic", fmt.Sprintf("%.1000s", fmt.Sprint(e.value)), "stack", string(e.stack))
	}
	r.count(task)
	if err, _ := e.value.(error); testing.Testing() && !errors.Is(err, ErrInjected) {
		exit(e, "recovered panic that no test has injected")
	}
}

// note counts a panic, and reports whether it is to be logged.
func (r *Reporter) note(from origin) (count int, due bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	o := r.seen[from]
	o.count, o.last = o.count+1, time.Now()
	if due = o.last.Sub(o.logged) >= logInterval; due {
		o.logged = o.last
	}
	r.seen[from] = o
	return o.count, due
}

// Recent describes the panics of the last 15 minutes, with one line for each task and function.
func (r *Reporter) Recent() (lines []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for from, o := range r.seen {
		if time.Since(o.last) < recentFor {
			lines = append(lines, fmt.Sprintf("recovered panic in %s (task %s, count %d, last at %s)",
				from.site, from.task, o.count, o.last.UTC().Format(time.RFC3339)))
		}
	}
	slices.Sort(lines)
	return lines
}
