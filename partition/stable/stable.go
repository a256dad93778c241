package stable

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

var (
	// ErrClosed comes from every write after Close.
	ErrClosed = errors.New("stable store is closed")
	// ErrFailed comes from every write after the file could not be written or synced for another reason than lack
	// of space. It is final; restart the broker.
	ErrFailed = errors.New("stable store has failed")
	// ErrNoSpace: the file system is full. Nothing counts as stored, though a crash soon after may leave it; retry
	// later.
	ErrNoSpace = errors.New("no space left for the stable store")
	// ErrDamaged: the file is not what was written. Terms and votes are lost: replicas that have data here must
	// not return under their old server IDs.
	ErrDamaged = errors.New("stable store is corrupt")
	// ErrNewerFormat: a newer release wrote the file.
	ErrNewerFormat = errors.New("stable store has a newer format")
)

// Options configures a Store.
type Options struct {
	// FS is where the file is; nil: the operating system's.
	FS vfs.FS
	// Path is the file; its directory must exist. One Store at a time may use it, which the caller sees to.
	Path string
	// OnFailure is called once, from the store's goroutine, when the store fails for good. It must not call Close.
	OnFailure func(error)
	// Logger is for waiting on space and failures; nil means none.
	Logger hclog.Logger

	fileSize int64 // of a new file, at least; 0: leastFileSize
}

// markerPrefix comes before the keys of markers, which hashicorp/raft knows nothing of.
const markerPrefix = "marker/"

// Store is one broker's stable store. All stored values are also in memory, so reads never touch the file. Its
// goroutine commits; Close stops it and waits for it.
type Store struct {
	opts   Options
	log    hclog.Logger
	file   journal              // run's
	commit func([]*write) error // a seam: tests make it fail
	pause  func(attempt int) time.Duration

	wake chan struct{}
	stop chan struct{}
	done chan struct{}

	mu      sync.Mutex
	values  map[transport.GroupID]map[string][]byte // what is durable
	pending map[transport.GroupID]int               // writes of a group in queue or under way
	queue   []*write
	closed  bool
	err     error // ErrFailed and why
}

// Open opens or creates the store's file with default options.
func Open(path string) (*Store, error) { return OpenWith(Options{Path: path}) }

// OpenWith opens or creates the store's file. Errors: ErrDamaged, ErrNewerFormat, or the file system's.
func OpenWith(opts Options) (*Store, error) {
	if opts.FS == nil {
		opts.FS = vfs.OS()
	}
	if opts.Logger == nil {
		opts.Logger = hclog.NewNullLogger()
	}
	s := &Store{
		opts: opts, log: opts.Logger,
		file: journal{fs: opts.FS, path: opts.Path, least: cmp.Or(opts.fileSize, leastFileSize)}, pause: backoff,
		wake: make(chan struct{}, 1), stop: make(chan struct{}), done: make(chan struct{}),
		values: map[transport.GroupID]map[string][]byte{}, pending: map[transport.GroupID]int{},
	}
	s.commit = s.commitFile
	if err := s.load(); err != nil {
		return nil, fmt.Errorf("%s: %w", opts.Path, err)
	}
	go s.run()
	return s, nil
}

// load takes over what the file has. If there is no file, it makes one at once, since a broker that finds replicas and
// no file refuses to start.
func (s *Store) load() error {
	all, ok, err := s.file.load()
	if err != nil {
		return err
	}
	if !ok {
		return s.file.rewrite(nil, 0)
	}
	for _, c := range all {
		s.keep(c)
	}
	return nil
}

// keep has a change in memory.
func (s *Store) keep(c change) {
	if c.key == "" {
		delete(s.values, c.group)
		return
	}
	if s.isOldTerm(c) {
		return
	}
	if s.values[c.group] == nil {
		s.values[c.group] = map[string][]byte{}
	}
	s.values[c.group][c.key] = c.value
}

// isOldTerm says that the group has a later term already. raft's main goroutine and its heartbeat handler may store one
// each at the same time, in either order; in a file that is read, too.
func (s *Store) isOldTerm(c change) bool {
	old := s.values[c.group][termKey]
	return c.key == termKey && len(old) == len(c.value) && bytes.Compare(old, c.value) > 0
}

// Err returns why the store failed, nil while it works. A store that waits for space has not failed.
func (s *Store) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// Has tells whether anything is stored for the group.
func (s *Store) Has(id transport.GroupID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.values[id]) > 0
}

// Groups lists the groups for which something is stored, in order.
func (s *Store) Groups() []transport.GroupID {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []transport.GroupID
	for id, kv := range s.values {
		if len(kv) > 0 {
			out = append(out, id)
		}
	}
	slices.Sort(out)
	return out
}

// Put stores a small marker of a group; it is durable when Put returns nil. On a full disk it returns ErrNoSpace at
// once.
func (s *Store) Put(id transport.GroupID, key string, value []byte) error {
	return s.write(nil, set(id, markerPrefix+key, value))
}

// Get returns a marker, nil when there is none.
func (s *Store) Get(id transport.GroupID, key string) []byte { return s.value(id, markerPrefix+key) }

// Replace removes all that is stored for the group and stores one marker, in one commit.
func (s *Store) Replace(id transport.GroupID, key string, value []byte) error {
	return s.write(nil, clearAll(id), set(id, markerPrefix+key, value))
}

// Delete removes all that is stored for the group, markers included: for when its replica's data is gone. The caller
// has closed the group's raft before.
func (s *Store) Delete(id transport.GroupID) error { return s.write(nil, clearAll(id)) }

func (s *Store) value(id transport.GroupID, key string) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.values[id][key])
}

// Close commits what is queued, if there is space, closes the file and waits. Writes that wait for space end.
func (s *Store) Close() error {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		<-s.done
		return nil
	}
	s.closed = true
	s.mu.Unlock()
	close(s.stop)
	<-s.done
	return s.file.close()
}
