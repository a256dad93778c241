package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"sync"
	"time"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// Handler does the work that a message asks for. Work accepts the message if it returns nil, and lets it be tried again
// if it returns an error: after the queue's backoff, or as RetryAfter and Reject say.
//
// ctx ends when others may get the message: there is no use in going on then. It also ends when Work has waited long
// enough for its handlers to finish. Chain wraps a handler in middleware.
type Handler func(ctx context.Context, m *Message) error

// WorkOption configures Work.
type WorkOption func(*worker)

// WithConcurrency is how many messages are worked on at the same time. Default 10.
func WithConcurrency(n int) WorkOption { return func(w *worker) { w.concurrency = n } }

// WithLock is for how long nobody else gets a message after this program has died. While its handler runs, the lock is
// extended, however long that takes. Default 30 s, at least a second.
func WithLock(d time.Duration) WorkOption { return func(w *worker) { w.lock = d } }

// WithStopTimeout is how long handlers may take to finish after the context of Work has ended. Default 30 s.
func WithStopTimeout(d time.Duration) WorkOption { return func(w *worker) { w.stopTimeout = d } }

// rejection is an error after which a message is not tried again.
type rejection struct{ error }

// Unwrap returns the reason.
func (r rejection) Unwrap() error { return r.error }

// Reject makes an error with which a Handler says that nobody can do the work: the message goes to the queue's
// dead-letter topic, with the reason.
func Reject(reason error) error { return rejection{cmp.Or(reason, errNoReason)} }

// errNoReason stands for a reason that is nil.
var errNoReason = errors.New("the handler gave no reason")

type retryAfter struct {
	error
	delay time.Duration
}

// Unwrap returns the reason.
func (r retryAfter) Unwrap() error { return r.error }

// RetryAfter makes an error with which a Handler says when the work can be tried again. Brokers refuse a delay of more
// than 12 hours: the message comes again when its lock ends then.
func RetryAfter(delay time.Duration, reason error) error {
	return retryAfter{cmp.Or(reason, errNoReason), delay}
}

// Work receives messages and calls handle for each, several at the same time, until ctx ends. Then it takes no more,
// waits for the handlers, and returns nil. It follows the cluster through restarts and failures by itself, and fails
// only if that is of no use, as when this client may not read the queue. It waits for a queue that does not exist,
// and says so as WithOnWait describes.
//
// A message is worked on again if its outcome could not be told to the cluster. So it is done at least once; what must
// not happen twice, the handler has to recognise, by the message's partition and offset.
func (q *Queue) Work(ctx context.Context, handle Handler, opts ...WorkOption) error {
	w, err := q.newWorker(handle, opts)
	if err != nil {
		return err
	}
	var end context.CancelFunc
	w.values = context.WithoutCancel(ctx)
	w.ctx, end = context.WithCancel(w.values)
	extended := make(chan struct{})
	go func() {
		defer close(extended)
		w.extendAll()
	}()
	err = w.receive(ctx)
	w.finish()
	end()
	<-extended
	return err
}

func (q *Queue) newWorker(handle Handler, opts []WorkOption) (*worker, error) {
	w := &worker{
		queue: q, handle: q.client.cfg.tracing.work(handle), concurrency: 10, lock: 30 * time.Second,
		stopTimeout: 30 * time.Second,
		more:        make(chan struct{}, 1), held: heldJobs{},
	}
	for _, o := range opts {
		o(w)
	}
	if w.concurrency < 1 || w.lock < time.Second || w.stopTimeout < 0 {
		return nil, fmt.Errorf(
			"client: concurrency %d, lock duration %v, shutdown timeout %v: at least one handler and a lock of one "+
				"second are required",
			w.concurrency, w.lock, w.stopTimeout)
	}
	w.owed, w.maySettle.L = w.concurrency, &w.mu
	return w, nil
}

// worker is a call of Work.
type worker struct {
	queue       *Queue
	handle      Handler
	concurrency int
	lock        time.Duration
	stopTimeout time.Duration

	values context.Context // has those of the caller's context, and never ends: each job is ended by itself
	ctx    context.Context // ends when all jobs have
	jobs   sync.WaitGroup
	more   chan struct{} // has something in it when the broker is to hear of owed

	mu     sync.Mutex
	owed   int // handlers that have nothing to do, and that no broker knows of
	credit int // handlers that have nothing to do, and that the broker knows of
	held   heldJobs

	settling  int       // messages whose handlers are done and whose outcomes are not told yet; at most concurrency
	maySettle sync.Cond // signalled when settling falls
}

// finish waits for the handlers, and until their outcomes are told.
func (w *worker) finish() {
	done := make(chan struct{})
	go func() {
		defer close(done)
		w.jobs.Wait()
	}()
	late := time.NewTimer(w.stopTimeout)
	defer late.Stop()
	select {
	case <-done:
		return
	case <-late.C:
	}
	w.mu.Lock()
	for j := range w.held.all {
		j.cancel(errors.New("the worker is stopping"))
	}
	w.mu.Unlock()
	<-done
}

// receive has one broker after another send messages.
func (w *worker) receive(ctx context.Context) error {
	c := w.queue.client
	_, _ = c.Partitions(ctx, w.queue.ref.Queue) // so that candidates knows the leader; any broker will do
	failing := time.Now()
	for attempt := 0; ctx.Err() == nil; attempt++ {
		var err error
		for _, addr := range w.queue.candidates() {
			began := time.Now()
			err = w.stream(ctx, addr)
			if ctx.Err() != nil {
				return nil
			}
			if err != nil && !IsRetriable(err) {
				return err
			}
			if time.Since(began) > c.cfg.backoffMax { // it has worked
				attempt, failing = 0, time.Now()
			}
			if errors.Is(err, CodeStorageError) { // the broker has waited for its object store already
				failing = time.Time{}
			}
		}
		c.explainWait(failing, err)
		c.cfg.logger.Debug("no broker sends messages", "queue", w.queue.ref.Queue, "error", err)
		if c.pause(ctx, attempt) != nil && c.ctx.Err() != nil {
			return ErrClosed
		}
	}
	return nil
}

// stopReceiving is how long a broker may take to end a stream that the client has closed.
const stopReceiving = 5 * time.Second

// stream has one broker send messages until it fails, or ctx ends.
func (w *worker) stream(ctx context.Context, addr string) error {
	cn, ended, err := w.queue.client.pool.forWorker(addr)
	if err != nil {
		return err
	}
	defer ended()
	own, cancel := context.WithCancel(w.ctx)
	defer cancel()
	stream, err := cn.queues.Receive(own, w.queue.codecOptions()...)
	if err != nil {
		return toError(own, "Receive", err)
	}
	given := w.takeOwed()
	err = stream.Send(&pb.ReceiveMessagesRequest{Queue: w.queue.ref, LockMs: w.lock.Milliseconds(), Credit: int32(given)})
	var sender sync.WaitGroup
	if err == nil {
		sender.Go(func() { given += w.giveCredit(ctx, own, cancel, stream) })
	}
	received := 0
	for {
		var messages []*Message
		if messages, err = w.queue.nextMessages(stream); err != nil {
			break
		}
		received += len(messages)
		w.account(0, len(messages))
		if ctx.Err() != nil {
			_ = w.queue.giveBack(messages) // else their locks end
			continue
		}
		if len(messages) > 0 {
			w.start(messages)
		}
	}
	cancel()
	sender.Wait()
	w.account(given-received, given-received)
	if errors.Is(err, io.EOF) {
		return &Error{Op: "Receive", Code: CodeUnavailable, Message: "the broker ended the stream", Retriable: true,
			Partition: -1}
	}
	return toError(context.WithoutCancel(own), "Receive", err)
}

// giveCredit tells the broker of handlers that have nothing to do. When ctx ends it closes the client's side, and the
// broker sends what it has taken already.
func (w *worker) giveCredit(ctx, own context.Context, end func(), stream pb.Queues_ReceiveClient) (given int) {
	for {
		select {
		case <-w.more:
			runtime.Gosched() // handlers that began together often end together
			n := w.takeOwed()
			if n == 0 {
				continue
			}
			given += n
			if stream.Send(&pb.ReceiveMessagesRequest{Credit: int32(n)}) != nil {
				return given // Recv tells why
			}
		case <-own.Done():
			return given
		case <-ctx.Done():
			_ = stream.CloseSend()
			late := time.NewTimer(stopReceiving)
			defer late.Stop()
			select {
			case <-own.Done():
			case <-late.C:
				end()
			}
			return given
		}
	}
}

func (w *worker) takeOwed() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := w.owed
	w.owed, w.credit = 0, w.credit+n
	return n
}

// creditShare saves a request for each message: the broker hears of free handlers only when it has less than so many
// times as much credit left.
const creditShare = 8

// account notes handlers that have become free, and messages that have used up credit.
func (w *worker) account(free, used int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.accountLocked(free, used)
}

func (w *worker) accountLocked(free, used int) {
	w.owed, w.credit = w.owed+free, w.credit-used
	if w.owed > 0 && w.owed*creditShare >= w.credit {
		wakeUp(w.more)
	}
}

// start works on messages concurrently. Handlers do not wait for the cluster to hear of the outcomes.
func (w *worker) start(messages []*Message) {
	b := newJobBatch(w.values, messages)
	w.mu.Lock()
	w.held[b] = struct{}{}
	b.lost = time.AfterFunc(w.lock, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		b.expire()
	})
	w.mu.Unlock()
	w.jobs.Add(len(messages))
	go b.run(func(j *job) {
		err := w.handle(j.ctx, j.message)
		crowded := w.beginSettling()
		w.settle(j, err, crowded)
	})
}

// beginSettling waits until another outcome may be on its way, and frees a handler. So the next message may come while
// the cluster hears of this one. crowded says that handlers will soon have to wait here.
func (w *worker) beginSettling() (crowded bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.settling == w.concurrency {
		w.maySettle.Wait()
	}
	w.settling++
	w.accountLocked(1, 0)
	return 2*w.settling >= w.concurrency
}

// settle says what became of a message. Each call to a broker ends with the request timeout. If it fails, the lock
// ends, and somebody gets the message again.
//
// Success may wait for company, unless the next message of the key waits for it, or handlers soon would.
func (w *worker) settle(j *job, err error, crowded bool) {
	m, what := j.message, outcomeOf(err)
	what.Token = m.token
	mayLinger := err == nil && m.Key == nil && !crowded
	if err != nil {
		w.queue.client.cfg.logger.Info("message handler failed", "queue", m.Topic, "partition", m.Partition,
			"offset", m.Offset, "deliveries", m.Deliveries, "error", err)
	}
	w.queue.client.settler.add(w.queue, settling{what, func(err error) { w.settled(j, err) }}, mayLinger)
}

// settled ends a job.
func (w *worker) settled(j *job, err error) {
	defer w.jobs.Done()
	if m := j.message; err != nil {
		w.queue.client.warnOfLoss(err, "could not acknowledge a message; it may be redelivered",
			"queue", m.Topic, "partition", m.Partition, "offset", m.Offset)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.settling--
	w.maySettle.Signal()
	w.held.end(j)
}

// outcomeOf is what to say of a message whose handler has returned err.
func outcomeOf(err error) *pb.Settlement {
	if err == nil {
		return accept()
	}
	if rejected, ok := errors.AsType[rejection](err); ok {
		return reject(rejected.Error())
	}
	if later, ok := errors.AsType[retryAfter](err); ok {
		return release(max(later.delay, 0))
	}
	return release(-1)
}

// errLockLost ends the context of a handler.
var errLockLost = &Error{Op: "Work", Code: CodeLockLost, Message: "the lock has expired: the message may have been " +
	"redelivered",
	Partition: -1}

// extendAll extends the locks of all messages that are being worked on, three times in the time of a lock.
func (w *worker) extendAll() {
	tick := time.NewTicker(w.lock / 3)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-w.ctx.Done():
			return
		}
		now := time.Now()
		var held []*job
		var list []*pb.Settlement
		w.mu.Lock()
		for j := range w.held.all {
			s := extend(w.lock)
			s.Token, s.Strict = j.message.token, true // else it would lock a message again whose release has overtaken it
			held, list = append(held, j), append(list, s)
		}
		w.mu.Unlock()
		if len(list) == 0 {
			continue
		}
		ctx, cancel := context.WithTimeout(w.ctx, w.lock/3)
		outcomes, err := w.queue.say(ctx, list)
		cancel()
		if err != nil {
			continue // there are two more tries
		}
		w.mu.Lock()
		for i, j := range held {
			switch {
			case j.ended():
			case errors.Is(outcomes[i], CodeLockLost):
				j.cancel(errLockLost)
			case outcomes[i] == nil:
				j.extend(time.Until(now.Add(w.lock)))
			}
		}
		w.mu.Unlock()
	}
}
