package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/scripts/measure"
)

const (
	steadyPause = 200 * time.Millisecond
	slowTask    = 20 * time.Second
)

// These bound the data of a flow.
const (
	// An uncached backlog is larger, so that its replay takes long enough to compare.
	backlogBytes, uncachedBytes = 100e6, 200e6
	// deliveredBytes and deliveriesMax bound the backlog times the number of readers that get all of it.
	deliveredBytes, deliveriesMax = 400e6, 60_000
	// A queue holds at most queuedMax messages. Up to queuedBytesMax, it has tasksPerWorker for each worker.
	tasksPerWorker, queuedBytesMax, queuedMax = 3, 360e6, 6000
	// roundTripsMax bounds the messages of a worker that takes one at a time.
	roundTripsMax = 50
	// sendBytes and sendMessages bound what a writer has in flight.
	sendBytes, sendMessages = 8e6, 1000
)

// traffic describes one writer and the readers of a topic or queue.
type traffic struct {
	driver     *driver
	size       int // of a message
	compressed bool
	burst      bool          // the writer begins at full speed
	pause      time.Duration // between its later messages

	readers       int
	task          time.Duration // how long each reader works on its first delivery
	smallPrefetch bool
	behind        bool      // the readers begin with a backlog
	uncached      bool      // no cache holds the logs when the readers start
	shape         *logShape // nil: a new log

	unlimitedPrefetch bool
}

// backlog returns a number of messages.
func (t traffic) backlog() int {
	n := backlogBytes / t.size
	if t.uncached {
		n = uncachedBytes / t.size
	}
	if t.driver.queue && t.smallPrefetch {
		n = min(n, roundTripsMax*t.readers)
	}
	if t.driver.queue {
		return min(max(n, min(tasksPerWorker*t.readers, queuedBytesMax/t.size)), queuedMax)
	}
	copies := max(t.readers, 1)
	return max(min(n, deliveredBytes/copies/t.size, deliveriesMax/copies, t.driver.backlogMax), 1)
}

// history returns the number of messages that are written before the readers start.
func (t traffic) history() int {
	switch {
	case t.behind:
		return t.backlog()
	case t.shape != nil:
		return max(t.backlog()/16, 1)
	}
	return 0
}

func (t traffic) burstLength() int {
	if !t.burst {
		return 0
	}
	return max(t.backlog()/2, 1)
}

// pacedLength returns the most messages that follow the burst. They cost less if nobody reads them.
func (t traffic) pacedLength() int {
	if t.readers == 0 {
		return 2 * t.backlog()
	}
	return max(t.backlog()/2, 1)
}

// flow runs a traffic. Its topic or queue has the name of its workload.
type flow struct {
	*workload
	traffic
	ledger *ledger
	// inboxes has one for each reader, or one for all workers of a queue.
	inboxes []*inbox
	began   time.Time
	// tasks ends when the readers are to stop working.
	tasks    context.Context
	endTasks context.CancelFunc
	worked   []sync.Once // by reader
	// checkpoints has the last sequence number of each Kinesis reader, or nil. The broker keeps no position for them.
	checkpoints []*string
	// due is the number of messages up to the end of the burst, or -1 until the burst is over.
	due atomic.Int64
	// writer is nil unless a program writes, and has started. Only one goroutine writes at a time.
	writer *writerProgram

	mu            sync.Mutex // also guards the times of the inboxes
	sentAt        map[string]time.Time
	firstDelivery time.Time
	wait          time.Duration
}

type inbox struct {
	*reader
	busyUntil time.Time // the last delivery, or the end of the last task
}

func (s *soak) newFlow(ctx context.Context, name string, t traffic) *flow {
	w := newWorkload(ctx, name, s.cluster, s.trial.seed)
	s.workloads = append(s.workloads, w)
	f := &flow{workload: w, traffic: t, ledger: w.untimedLedger(), worked: make([]sync.Once, t.readers),
		checkpoints: make([]*string, t.readers), sentAt: map[string]time.Time{}}
	f.tasks, f.endTasks = context.WithCancel(w.ctx)
	f.due.Store(-1)
	for i := range t.readers {
		if i == 0 || !t.driver.queue {
			f.inboxes = append(f.inboxes, &inbox{reader: f.ledger.reader(f.readerName(i))})
		}
	}
	return f
}

func (f *flow) readerName(reader int) string { return fmt.Sprint(f.name, "-", reader) }

// outgoing is a message. Its body begins with its number in the ledger and a space.
type outgoing struct {
	key          string
	body         []byte
	acknowledged func()
}

// padding is text, as SQS requires, and compresses to half its size. No batch has the same part of it twice.
var padding = sync.OnceValue(func() []byte {
	random := make([]byte, 12e6)
	_, _ = rand.Read(random)
	return hex.AppendEncode(nil, random)
})

// padded returns the body of the nth message of a series.
func padded(label string, n, size int) []byte {
	from := n * size % (len(padding()) - size)
	return slices.Concat([]byte(label+" "), padding()[from:from+size-len(label)-1])
}

func (f *flow) nextMessage(n int) outgoing {
	label, acknowledged := f.ledger.next("", 0)
	sent := time.Now()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.sentAt[label] = sent
	return outgoing{label, padded(label, n, f.size), func() {
		acknowledged()
		f.mu.Lock()
		defer f.mu.Unlock()
		if !f.began.IsZero() {
			f.wait = max(f.wait, time.Since(sent))
		}
	}}
}

// write sends count messages, at full speed if the pause is 0. After an error it connects to the next broker, and goes
// on with new messages. It returns early when the trial is over.
func (f *flow) write(count, size int, pause time.Duration, next func(n int) outgoing) {
	together := 1
	if pause == 0 {
		together = min(max(sendBytes/size, 1), sendMessages)
	}
	n := 0
	more := func() bool { return n < count && f.tasks.Err() == nil }
	for broker := 0; more(); broker = nextBroker(broker) {
		err := f.driver.write(f, broker, func(send sender) (err error) {
			for err == nil && more() {
				var messages []outgoing
				for ; len(messages) < together && n < count; n++ {
					messages = append(messages, next(n))
				}
				err = send(messages)
				_ = measure.Pause(f.tasks, pause)
			}
			return err
		})
		f.note(err)
		if err != nil {
			_ = measure.Pause(f.tasks, retryPause)
		}
	}
}

func (f *flow) start() error {
	if err := f.driver.read(f); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.began = time.Now()
	f.startWriter()
	return nil
}

// startWriter writes what is left of the burst and of the paced messages.
func (f *flow) startWriter() {
	f.once(func() error {
		burstEnd := f.history() + f.burstLength()
		f.write(burstEnd-f.ledger.length(), f.size, 0, f.nextMessage)
		f.due.Store(int64(f.ledger.length()))
		f.write(burstEnd+f.pacedLength()-f.ledger.length(), f.size, f.pause, f.nextMessage)
		for f.ledger.acked.Load() == 0 && f.tasks.Err() == nil { // an event has failed them all
			f.write(1, f.size, f.pause, f.nextMessage)
		}
		return nil
	})
}

// deliver checks a delivery to a reader. The ID names the stored copy, and may be empty.
func (f *flow) deliver(reader int, body []byte, id string) {
	before, _, _ := bytes.Cut(body, []byte(" "))
	label, now, in := string(before), time.Now(), f.inboxes[reader%len(f.inboxes)]
	if label != fillerLabel {
		in.received(label, id, now)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.firstDelivery.IsZero() {
		f.firstDelivery = now
	}
	if !f.began.IsZero() {
		f.wait = max(f.wait, min(now.Sub(f.began), now.Sub(f.sentAt[label]), now.Sub(in.busyUntil)))
	}
	in.busyUntil = now
}

// work blocks while a reader is at its task, which it does once.
func (f *flow) work(reader int) {
	f.worked[reader].Do(func() {
		if f.task > 0 {
			_ = measure.Pause(f.tasks, f.task)
			f.taskEnded(reader)
		}
	})
}

func (f *flow) taskEnded(reader int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.inboxes[reader%len(f.inboxes)].busyUntil = time.Now()
}

// longestWait is that of the writer for an acknowledgement, or of an idle reader for a message that has been sent.
func (f *flow) longestWait() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.wait
}

// awaitCompletion returns the time until all readers have the history and the burst, without the time of a task. It
// also waits for a first delivery, and for the end of its task.
func (f *flow) awaitCompletion() time.Duration {
	const pollPause = 50 * time.Millisecond
	for time.Since(f.began) < patience && measure.Pause(f.ctx, pollPause) == nil {
		f.mu.Lock()
		first := f.firstDelivery
		f.mu.Unlock()
		if due := int(f.due.Load()); due >= 0 && !first.IsZero() && time.Since(first) > f.task && f.delivered(due) {
			return max(time.Since(f.began)-f.task, 0)
		}
	}
	return patience
}

// delivered reports whether all readers have those of the first messages that were acknowledged.
func (f *flow) delivered(messages int) bool {
	f.ledger.mu.Lock()
	defer f.ledger.mu.Unlock()
	for _, in := range f.inboxes {
		for n, m := range slices.Backward(f.ledger.messages[:messages]) {
			if _, ok := in.ids[n]; m.acked && !ok {
				return false
			}
		}
	}
	return true
}

func (f *flow) lost() (n int) {
	for _, in := range f.inboxes {
		n += len(in.losses())
	}
	return n
}

func (f *flow) allIncidents() []incident {
	f.incidents.mu.Lock()
	all := slices.Clone(f.incidents.all)
	f.incidents.mu.Unlock()
	for _, in := range f.inboxes {
		all = append(all, in.losses()...)
	}
	return all
}
