package backup

import (
	"io"
	"sync"

	"github.com/flotilla-log/flotilla/broker/internal/storage"
)

// The phases of storage.Progress.
const (
	phasePreparing   = "preparing"
	phaseUploading   = "uploading"
	phaseFinishing   = "finishing"
	phaseVerifying   = "verifying"
	phaseDownloading = "downloading"
)

// meter counts the bytes of one operation. It is safe for concurrent use.
type meter struct {
	// notify may be nil. It is called after each change, with the meter locked.
	notify func(storage.Progress)

	mu       sync.Mutex
	progress storage.Progress
}

func (m *meter) update(change func(*storage.Progress)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change(&m.progress)
	if m.notify != nil {
		m.notify(m.progress)
	}
}

// begin starts a phase. totalBytes is 0 if it is not known.
func (m *meter) begin(phase string, totalBytes int64) {
	m.update(func(p *storage.Progress) { p.Phase, p.DoneBytes, p.TotalBytes = phase, 0, totalBytes })
}

func (m *meter) add(doneBytes, totalBytes int64) {
	m.update(func(p *storage.Progress) {
		p.DoneBytes += doneBytes
		p.TotalBytes += totalBytes
	})
}

func (m *meter) read() storage.Progress {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.progress
}

// counting wraps use, so that the bytes it reads count as done. If use fails they are taken back, since a retry reads
// them again.
func (m *meter) counting(use func(io.Reader) error) func(io.Reader) error {
	return func(r io.Reader) error {
		counted := &meteredReader{Reader: r, meter: m}
		err := use(counted)
		if err != nil {
			m.add(-counted.bytes, 0)
		}
		return err
	}
}

type meteredReader struct {
	io.Reader
	meter *meter
	bytes int64
}

func (r *meteredReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	r.bytes += int64(n)
	r.meter.add(int64(n), 0)
	return n, err
}
