package convert

import (
	"context"
	"errors"
	"io"
	"iter"
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
)

const (
	// A worker yields its processor after each slice of busy time.
	slice = 500 * time.Microsecond
	// creditMax is the unused time that workers may make up for. Without it, late timers would waste the budget.
	creditMax = 10 * time.Millisecond
	// queueMax is the longest wait for a worker.
	queueMax = 30 * time.Second

	coresMin, coresMax = 0.01, 1024
	shareMin           = 8 << 20
	// fileBytesMax bounds a data file, which otherwise ends at a quarter of its worker's memory.
	fileBytesMax = 128 << 20
)

var errBusy = errors.New("other tables are using the broker's whole budget for conversion")

// Budget is one broker's CPU time and memory for conversion and maintenance.
//
// Conversion has one worker for each core or part of one, and calls get them in the order of their arrival.
// Maintenance takes minutes and cannot be interrupted without loss, so it has one worker of its own. All workers have
// equal shares of the memory, and draw on the same CPU time.
type Budget struct {
	share, limit            int64
	converting, maintaining chan struct{} // one element for each worker in use
	queued                  atomic.Int32
	// extra is the memory that workers hold beyond their shares.
	extra atomic.Int64

	mu      sync.Mutex
	account account // its cores never change
}

// NewBudget allows a number of cores, which may be a fraction. Each worker gets at least 8 MiB, so little memory
// means fewer workers.
func NewBudget(cores float64, memoryBytes int64) *Budget {
	if math.IsNaN(cores) {
		cores = coresMin
	}
	cores = min(max(cores, coresMin), coresMax)
	limit := max(memoryBytes, 2*shareMin)
	workers := min(int64(math.Ceil(cores)), limit/shareMin-1)
	return &Budget{account: account{cores: cores}, share: limit / (workers + 1), limit: limit,
		converting: make(chan struct{}, workers), maintaining: make(chan struct{}, 1)}
}

// Usage returns the memory in use, and its limit.
func (b *Budget) Usage() (used, limit int64) {
	return int64(len(b.converting)+len(b.maintaining))*b.share + b.extra.Load(), b.limit
}

// Maintaining reports whether a table has the worker for maintenance.
func (b *Budget) Maintaining() bool { return len(b.maintaining) > 0 }

// Maintainer returns the worker for maintenance, or nil while another table has it.
func (b *Budget) Maintainer() *Worker {
	select {
	case b.maintaining <- struct{}{}:
		return &Worker{budget: b, slots: b.maintaining, since: time.Now()}
	default:
		return nil
	}
}

// converter waits for a worker for conversion.
func (b *Budget) converter(ctx context.Context) (*Worker, error) {
	b.queued.Add(1)
	defer b.queued.Add(-1)
	timer := time.NewTimer(queueMax)
	defer timer.Stop()
	select {
	case b.converting <- struct{}{}:
		return &Worker{budget: b, slots: b.converting, since: time.Now()}, nil
	case <-timer.C:
		return nil, errBusy
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// charge accounts for busy time that has just ended, and returns how long the worker must rest.
func (b *Budget) charge(busy time.Duration) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.account.charge(busy, creditMax)
}

// account keeps busy time within a number of cores.
type account struct {
	cores float64
	// paid is the time at which the busy time so far is within the cores.
	paid time.Time
}

func (a *account) charge(busy, credit time.Duration) time.Duration {
	now := time.Now()
	if earliest := now.Add(-busy - credit); a.paid.Before(earliest) {
		a.paid = earliest
	}
	a.paid = a.paid.Add(time.Duration(float64(busy) / a.cores))
	return a.paid.Sub(now)
}

// Worker is a share of a Budget. It counts as busy except while it waits for a log, a schema or a file.
type Worker struct {
	budget *Budget
	slots  chan struct{}
	extra  atomic.Int64

	mu     sync.Mutex
	waits  int
	since  time.Time     // when the last wait ended
	busy   time.Duration // before since, and not yet charged
	spread spreading
}

// MemoryBytes is the worker's share of the memory.
func (w *Worker) MemoryBytes() int64 { return w.budget.share }

// FileBytes is the size of the data files that fit that share.
func (w *Worker) FileBytes() int64 { return min(w.budget.share/4, fileBytesMax) }

// ChargeMemory counts memory beyond the worker's share in Usage, until Release. It does not wait for room, because a
// table whose list of files exceeds the budget could then never be merged.
func (w *Worker) ChargeMemory(bytes int64) {
	w.extra.Add(bytes)
	w.budget.extra.Add(bytes)
}

// Release gives the worker back. Call it once.
func (w *Worker) Release() {
	w.budget.charge(w.takeBusy(0))
	w.budget.extra.Add(-w.extra.Load())
	if w.slots != nil { // Yield may have lost the worker.
		<-w.slots
	}
}

// Pace is called after each piece of work. It blocks for as long as the workers are ahead of the allowed cores.
func (w *Worker) Pace(ctx context.Context) error {
	if busy := w.takeBusy(slice); busy > 0 {
		w.rest(ctx, busy)
	}
	return ctx.Err()
}

func (w *Worker) rest(ctx context.Context, busy time.Duration) {
	w.beginWait()
	defer w.endWait()
	pause := w.budget.charge(busy)
	pause = max(pause, w.chargeSpread(busy))
	if pause <= 0 {
		runtime.Gosched()
		return
	}
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// takeBusy returns the busy time that has not been charged, or 0 if it is below least.
func (w *Worker) takeBusy(least time.Duration) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	busy := w.busy
	if w.waits == 0 {
		busy += time.Since(w.since)
	}
	if w.spread.account.cores > 0 {
		least = min(least, spreadSlice)
	}
	if busy < least {
		return 0
	}
	w.busy, w.since = 0, time.Now()
	return busy
}

func (w *Worker) beginWait() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.waits == 0 {
		w.busy += time.Since(w.since)
	}
	w.waits++
}

func (w *Worker) endWait() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waits--
	w.since = time.Now()
}

// Files returns files whose requests do not count as busy time.
func (w *Worker) Files(files format.Files) format.Files { return waitedFiles{files, w} }

type waitedFiles struct {
	format.Files
	worker *Worker
}

func (f waitedFiles) Create(ctx context.Context, uri string, data []byte) error {
	f.worker.beginWait()
	defer f.worker.endWait()
	return f.Files.Create(ctx, uri, data)
}

func (f waitedFiles) Delete(ctx context.Context, uri string) error {
	f.worker.beginWait()
	defer f.worker.endWait()
	return f.Files.Delete(ctx, uri)
}

func (f waitedFiles) Open(ctx context.Context, uri string, offset, length int64) (io.ReadCloser, error) {
	f.worker.beginWait()
	defer f.worker.endWait()
	body, err := f.Files.Open(ctx, uri, offset, length)
	if err != nil {
		return nil, err
	}
	return waitedReader{body, f.worker}, nil
}

func (f waitedFiles) List(ctx context.Context) iter.Seq2[format.FileInfo, error] {
	return func(yield func(format.FileInfo, error) bool) {
		f.worker.beginWait()
		defer f.worker.endWait()
		f.Files.List(ctx)(func(info format.FileInfo, err error) bool {
			f.worker.endWait()
			defer f.worker.beginWait()
			return yield(info, err)
		})
	}
}

type waitedReader struct {
	io.ReadCloser
	worker *Worker
}

func (r waitedReader) Read(p []byte) (int, error) {
	r.worker.beginWait()
	defer r.worker.endWait()
	return r.ReadCloser.Read(p)
}
