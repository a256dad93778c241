package journal

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// Sizes.
const (
	DefaultBytes = 16 << 20
	leastBytes   = 64 << 10
	// writeBackBytes is in which pieces a file is written while its changes are durable in the journal.
	writeBackBytes = 128 << 10
)

// Options say what a journal is for.
type Options struct {
	// FS holds the files.
	FS vfs.FS
	// JournalFS holds the journal's own file; nil means FS.
	JournalFS vfs.FS
	// Root is the directory with the files: the journal covers everything below it. It is created if need be.
	Root string
	// Path is the journal's own file, which is not below Root.
	Path string
	// Bytes is the size of a new journal; 0 means 16 MiB. The size bounds how much is repeated after a crash.
	Bytes int64
	// MaxBytes, if it is larger than Bytes, lets the journal grow up to that size while the load needs it and the disk
	// has room. The journal returns to Bytes when it is closed or opened. Otherwise an existing journal keeps its size.
	MaxBytes int64
	// BufferBytes bounds the memory in which the bytes of WriteBehind wait for their files. Beyond it, and with 0, they
	// are written at once. So they are if FS is a vfs.ReservingFS that reserves nothing in Root.
	BufferBytes int64
	// Writers is how many buffers are written to their files at a time; 0 means 1.
	Writers int
	// OnWriteError is told when the buffer of a file cannot be written, and not again before that buffer was written or
	// dropped. It must not call the FS. It may be nil.
	OnWriteError func(path string, err error)
	// OnFailure is called once, when the disk has failed under the journal. It must neither block nor call the FS.
	OnFailure func(error)
	// OnSync is told how long each sync of a file took, the journal's own and those of the files below Root. It must not
	// block. It may be nil.
	OnSync func(took time.Duration)
}

// FS is a file system whose small changes become durable in a journal; see the package comment. The files may not be
// changed by anybody else while it is open.
type FS struct {
	vfs.FS
	root string
	ring *ring

	mu     sync.Mutex
	dirs   map[string]*dir // those in which something happened, by path
	locks  map[string]bool // taken, by path
	copied int             // bytes of the records in node.pending, of all files
	load   load
}

// dir is what is known of a directory's entries. FS.mu guards it.
type dir struct {
	path    string
	files   map[string]*node
	changed map[string]bool // names that came or went since the last SyncDir
	fresh   bool            // it was made, and nobody has asked for that to be durable
	made    *commit         // has its creation
	last    *commit         // the newest one about its entries
}

// node is what is known of a file. FS.mu guards it.
type node struct {
	dir  *dir
	name string
	rel  string // the path as records have it; empty until it is needed
	gone bool   // removed, or another file has its name

	buffer   buffer      // has its own locks
	priority atomic.Bool // see overtakes
	reserved int64       // up to where the file is known to be preallocated

	// fresh: the name is not durable yet. content is the whole file then, unless it is large.
	fresh, large bool
	content      []byte

	// Of other files: what was written since the last sync. direct: it is too much for the journal.
	pending      []record
	pendingBytes int
	direct       bool
	// returning: a direct file is being synced, and pending has all that was written since that began. So the next sync
	// can be the journal's.
	returning bool

	// What a replay would do to the file: the newest record, the one that has it as a whole, the one that made it
	// shorter, and the range of bytes that records write.
	last, whole, cut *commit
	from, to         int64
	writtenBack      int64 // up to where that range is on its way to the disk
	queued           int   // bytes of the records that wait for a leader

	syncing sync.Mutex // held by who syncs the file; taken before FS.mu
	writes  uint64     // counts them: those that come during a sync are for the next one
	failed  bool       // the last sync of the file itself failed
}

// counts says that a replay would still use the records of a commit.
func counts(c *commit) bool { return c != nil && !c.settled.Load() }

// Open repeats what a crash may have left in the journal alone, and returns the file system. Errors wrap ErrDamaged,
// ErrNewerFormat, or are those of the file system; then the files must not be used.
func Open(opts Options) (*FS, error) {
	if opts.Bytes == 0 {
		opts.Bytes = DefaultBytes
	}
	if opts.JournalFS == nil {
		opts.JournalFS = opts.FS
	}
	opts.Bytes = max(opts.Bytes, leastBytes) / block * block
	opts.Root = filepath.Clean(opts.Root)
	if err := opts.FS.MkdirAll(opts.Root); err != nil {
		return nil, err
	}
	if err := opts.FS.SyncDir(filepath.Dir(opts.Root)); err != nil {
		return nil, err
	}
	if disk, ok := opts.FS.(vfs.ReservingFS); ok && !disk.Reserves(opts.Root) {
		opts.BufferBytes = 0
	}
	r, err := openRing(opts)
	if err != nil {
		return nil, errors.Join(errPath(opts.Path), err)
	}
	return &FS{FS: opts.FS, root: opts.Root, ring: r, dirs: map[string]*dir{}, locks: map[string]bool{}}, nil
}

// Close has the files stand for themselves, so that the next Open has nothing to repeat. All files are closed before.
func (j *FS) Close() error { return j.ring.close() }

// Abandon closes the journal as a crash would. All files are closed before.
func (j *FS) Abandon() {
	_ = j.ring.failed(ErrFailed)
	_ = j.ring.wait(j.ring.add(nil, false)) // the waiter of a prepared sync may still be writing
	j.ring.bg.Wait()
	j.ring.buffers.stop()
	j.ring.direct.close()
	_ = j.ring.tree.Close()
	_ = j.ring.file.Close()
}

func (j *FS) rel(path string) string { return relative(j.root, path) }

// dir returns what is known of a directory. The caller has mu, here and in all methods whose names end in Locked.
func (j *FS) dirLocked(path string) *dir {
	d := j.dirs[path]
	if d == nil {
		d = &dir{path: path, files: map[string]*node{}, changed: map[string]bool{}}
		j.dirs[path] = d
	}
	return d
}

func (j *FS) newNode(fresh bool) *node {
	return &node{fresh: fresh, buffer: buffer{all: &j.ring.buffers}}
}

// relLocked is the path of a file as records have it.
func (j *FS) relLocked(n *node) string {
	if n.rel == "" {
		n.rel = j.rel(filepath.Join(n.dir.path, n.name))
	}
	return n.rel
}

// replaceLocked makes n the file of a name. The one before has none any more.
func (j *FS) replaceLocked(d *dir, name string, n *node) {
	if old := d.files[name]; old != nil && old != n {
		old.gone, old.content = true, nil
		old.buffer.orphan()
		j.dropLocked(old)
	}
	if n == nil {
		delete(d.files, name)
		return
	}
	d.files[name] = n
	n.dir, n.name, n.rel = d, name, ""
}

// forgetRecorded has the journal know that a file goes, before it goes. Otherwise a replay could write what was in it
// into the next file of that name.
func (j *FS) forgetRecorded(name string) (done func(), err error) {
	j.mu.Lock()
	n := j.dirLocked(filepath.Dir(name)).files[filepath.Base(name)]
	if n == nil || !counts(n.last) {
		j.mu.Unlock()
		return func() {}, nil
	}
	c := j.ring.add([]record{{kind: kindGone, path: j.rel(name)}}, true)
	j.mu.Unlock()
	if err := j.ring.wait(c); err != nil {
		return c.applying.Done, err
	}
	if n.buffer.write() != nil { // Create keeps the inode, so nothing may be written later
		n.buffer.cut(0)
	}
	return c.applying.Done, nil
}

// Create implements vfs.FS.
func (j *FS) Create(name string) (vfs.File, error) {
	name = filepath.Clean(name)
	done, err := j.forgetRecorded(name)
	defer done()
	if err != nil {
		return nil, err
	}
	f, err := j.FS.Create(name)
	if err != nil {
		return nil, err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	d, base := j.dirLocked(filepath.Dir(name)), filepath.Base(name)
	n := j.newNode(true)
	j.replaceLocked(d, base, n)
	d.changed[base] = true
	return &file{File: f, j: j, n: n}, nil
}

// OpenFile implements vfs.FS.
func (j *FS) OpenFile(name string) (vfs.File, error) {
	name = filepath.Clean(name)
	f, err := j.FS.OpenFile(name)
	if err != nil {
		return nil, err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	d, base := j.dirLocked(filepath.Dir(name)), filepath.Base(name)
	n := d.files[base]
	if n == nil {
		n = j.newNode(false)
		j.replaceLocked(d, base, n)
	}
	return &file{File: f, j: j, n: n}, nil
}

// Open implements vfs.FS.
func (j *FS) Open(name string) (vfs.File, error) {
	name = filepath.Clean(name)
	f, err := j.FS.Open(name)
	if err != nil {
		return nil, err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if d := j.dirs[filepath.Dir(name)]; d != nil {
		if n := d.files[filepath.Base(name)]; n != nil {
			return reader{File: f, buffer: &n.buffer}, nil
		}
	}
	return f, nil
}

// lock is a lock that is taken.
type lock struct {
	j    *FS
	name string
	once sync.Once
}

// Lock implements vfs.FS without making a file. The files are for this FS alone, so what is left to do is to keep two
// users of it apart. A broker has thousands of logs, each of which would cost a file and a descriptor.
func (j *FS) Lock(name string) (io.Closer, error) {
	name = filepath.Clean(name)
	if _, err := j.FS.Stat(filepath.Dir(name)); err != nil {
		return nil, err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.locks[name] {
		return nil, fmt.Errorf("%s: %w", name, vfs.ErrLocked)
	}
	j.locks[name] = true
	return &lock{j: j, name: name}, nil
}

// Close gives the lock back.
func (l *lock) Close() error {
	l.once.Do(func() {
		l.j.mu.Lock()
		defer l.j.mu.Unlock()
		delete(l.j.locks, l.name)
	})
	return nil
}

// MkdirAll implements vfs.FS. If the journal has it that an older directory of the name is gone, a replay would remove
// the new one with all that is durable in it. So the files have to hold the removal first.
func (j *FS) MkdirAll(name string) error {
	var made, rel []string
	for p := filepath.Clean(name); p != j.root && strings.HasPrefix(p, j.root); p = filepath.Dir(p) {
		if _, err := j.FS.Stat(p); !errors.Is(err, fs.ErrNotExist) {
			break
		}
		made, rel = append(made, p), append(rel, j.rel(p))
	}
	if j.ring.removes(rel...) {
		if err := j.ring.settleAll(); err != nil {
			return err
		}
	}
	if err := j.FS.MkdirAll(name); err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, p := range made {
		j.dirLocked(p).fresh = true
		j.dirLocked(filepath.Dir(p)).changed[filepath.Base(p)] = true
	}
	return nil
}

// Remove implements vfs.FS.
func (j *FS) Remove(name string) error {
	name = filepath.Clean(name)
	done, err := j.forgetRecorded(name)
	defer done()
	if err != nil {
		return err
	}
	if err := j.FS.Remove(name); err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	delete(j.dirs, name)
	d, base := j.dirLocked(filepath.Dir(name)), filepath.Base(name)
	j.replaceLocked(d, base, nil)
	d.changed[base] = true
	return nil
}

// RemoveAll implements vfs.FS. A crash leaves all of the tree, or none.
func (j *FS) RemoveAll(name string) error {
	name = filepath.Clean(name)
	c := j.ring.add([]record{{kind: kindGone, path: j.rel(name)}}, true)
	defer c.applying.Done()
	if err := j.ring.wait(c); err != nil {
		return err
	}
	err := j.FS.RemoveAll(name)
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, d := range j.belowLocked(name) {
		for base := range d.files {
			j.replaceLocked(d, base, nil)
		}
		delete(j.dirs, d.path)
	}
	d := j.dirLocked(filepath.Dir(name))
	j.replaceLocked(d, filepath.Base(name), nil)
	delete(d.changed, filepath.Base(name))
	return err
}

// belowLocked lists a directory and all below it.
func (j *FS) belowLocked(name string) []*dir {
	var out []*dir
	for p, d := range j.dirs {
		if p == name || strings.HasPrefix(p, name+string(filepath.Separator)) {
			out = append(out, d)
		}
	}
	return out
}

// Rename implements vfs.FS.
func (j *FS) Rename(oldName, newName string) error {
	err := j.rename(filepath.Clean(oldName), filepath.Clean(newName))
	if errors.Is(err, ErrFailed) { // the file may already have its new name, or get it from the replay
		return fmt.Errorf("%w: %w", vfs.ErrUncertain, err)
	}
	return err
}

func (j *FS) rename(oldName, newName string) error {
	j.mu.Lock()
	d, from, to := j.dirLocked(filepath.Dir(oldName)), filepath.Base(oldName), filepath.Base(newName)
	n := d.files[from]
	if n == nil || !n.fresh || n.large || len(n.content) == 0 { // what is empty could not be told from an older file
		j.mu.Unlock()
		return j.renameDirectly(oldName, newName)
	}
	content := slices.Clone(n.content)
	// The old name goes first, so that a replay on a full disk has room for the new one.
	c := j.ring.add([]record{{kind: kindGone, path: j.rel(oldName)},
		{kind: kindFile, path: j.rel(newName), data: content}}, true)
	delete(d.changed, from) // a SyncDir of somebody else must not add older news of them behind this
	delete(d.changed, to)
	j.mu.Unlock()
	if err := j.ring.wait(c); err != nil {
		c.applying.Done()
		return err
	}
	if err := j.FS.Rename(oldName, newName); err != nil {
		return errors.Join(err, j.notRenamed(c, d, from))
	}
	defer c.applying.Done()
	j.mu.Lock()
	defer j.mu.Unlock()
	delete(d.files, from)
	j.replaceLocked(d, to, n)
	n.fresh, n.last, n.whole, n.from, n.to = false, c, c, 0, int64(len(content))
	n.content = nil
	return nil
}

// notRenamed has the files stand for themselves, as the journal says that a file has another name, and it has not.
func (j *FS) notRenamed(c *commit, d *dir, name string) error {
	c.applying.Done()
	j.mu.Lock()
	d.changed[name] = true
	j.mu.Unlock()
	if err := j.ring.settleAll(); err != nil {
		return j.ring.failed(err)
	}
	return nil
}

// renameDirectly is for what the journal does not have as a whole: directories, and files that are large or old.
// Records of the old names would put their content back, or remove what has the new name, so none may be left. A
// removal does no harm to a file that is new under both names, which is not durable yet.
//
// The new name is durable at the end. Else records of what is written under it would come before the one that says so.
func (j *FS) renameDirectly(oldName, newName string) error {
	if err := j.releaseFile(newName); err != nil {
		return err
	}
	j.mu.Lock()
	d, from, to := j.dirLocked(filepath.Dir(oldName)), filepath.Base(oldName), filepath.Base(newName)
	n := d.files[from]
	fresh := n != nil && n.fresh
	recorded := j.recordedLocked(oldName) || j.recordedLocked(newName) || !fresh && j.ring.removes(j.rel(newName))
	j.mu.Unlock()
	if n != nil {
		n.syncing.Lock()
		defer n.syncing.Unlock()
	}
	if fresh {
		if err := j.syncFile(oldName); err != nil {
			return err
		}
	}
	if recorded {
		if err := j.ring.settleAll(); err != nil {
			return err
		}
	}
	if err := j.FS.Rename(oldName, newName); err != nil {
		return err
	}
	j.mu.Lock()
	j.renamedLocked(d, n, from, to)
	j.mu.Unlock()
	err := j.syncUp(filepath.Dir(newName))
	if err == nil {
		err = j.ring.wait(j.ring.add([]record{{kind: kindForget, path: j.rel(oldName)},
			{kind: kindForget, path: j.rel(newName)}}, false))
	}
	if err != nil {
		return j.ring.failed(err) // nobody knows what has the new name after a crash
	}
	return nil
}

// releaseFile makes the records of a file void, if it has any. A sync of all files would do that, too, but everybody
// would wait for it, and compaction replaces file after file.
func (j *FS) releaseFile(name string) error {
	j.mu.Lock()
	n := j.dirLocked(filepath.Dir(name)).files[filepath.Base(name)]
	recorded := n != nil && counts(n.last)
	j.mu.Unlock()
	if !recorded {
		return nil
	}
	f, err := j.FS.OpenFile(name)
	if err != nil {
		return err
	}
	n.syncing.Lock()
	defer n.syncing.Unlock()
	old := &file{File: f, j: j, n: n}
	return errors.Join(old.release(old.datasync), f.Close())
}

// renamedLocked notes that a file, or a directory if n is nil, has another name.
func (j *FS) renamedLocked(d *dir, n *node, from, to string) {
	delete(d.changed, from)
	delete(d.changed, to)
	delete(d.files, from)
	j.replaceLocked(d, to, n)
	if n != nil {
		n.fresh, n.large, n.content = false, false, nil
		if len(n.pending) > 0 {
			j.setDirectLocked(n)
		}
		return
	}
	oldName, newName := filepath.Join(d.path, from), filepath.Join(d.path, to)
	for _, sub := range j.belowLocked(oldName) {
		delete(j.dirs, sub.path)
		sub.path = newName + strings.TrimPrefix(sub.path, oldName)
		j.dirs[sub.path] = sub
		for _, n := range sub.files {
			n.rel = ""
		}
	}
}

// recordedLocked says whether a replay would touch a path or anything below it.
func (j *FS) recordedLocked(name string) bool {
	if d := j.dirs[filepath.Dir(name)]; d != nil {
		if n := d.files[filepath.Base(name)]; n != nil && counts(n.last) {
			return true
		}
	}
	for _, d := range j.belowLocked(name) {
		if counts(d.made) || counts(d.last) {
			return true
		}
		for _, n := range d.files {
			if counts(n.last) {
				return true
			}
		}
	}
	return false
}

func (j *FS) syncFile(name string) error {
	f, err := j.FS.OpenFile(name)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// SyncDir implements vfs.FS.
func (j *FS) SyncDir(name string) error {
	name = filepath.Clean(name)
	synced, err := j.syncNew(name)
	if err != nil {
		return err
	}
	j.mu.Lock()
	d := j.dirLocked(name)
	records := j.entriesLocked(d, synced)
	if c := j.ring.addEach(records); c != nil {
		d.last = c
		j.madeLocked(records, c)
	}
	last := d.last // also one that another goroutine waits for
	j.mu.Unlock()
	if last == nil {
		return nil
	}
	return j.ring.wait(last)
}

// syncNew makes new files durable, content and names, and returns how many writes that covers. Logs rename what they
// have written before they sync the directory, so these are files that somebody else is about to rename. One that has
// gone meanwhile, or has another name, is the business of whoever did that.
func (j *FS) syncNew(dir string) (map[*node]uint64, error) {
	synced, paths := map[*node]uint64{}, []string{}
	j.mu.Lock()
	d := j.dirLocked(dir)
	for _, name := range slices.Sorted(maps.Keys(d.changed)) {
		if n := d.files[name]; n != nil && n.fresh {
			synced[n], paths = n.writes, append(paths, filepath.Join(dir, name))
		}
	}
	j.mu.Unlock()
	for _, path := range paths {
		if err := j.syncFile(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	if len(paths) == 0 {
		return nil, nil
	}
	return synced, j.syncUp(dir)
}

// entriesLocked are the records of what came and went in a directory. A new file that is being written stays new.
func (j *FS) entriesLocked(d *dir, synced map[*node]uint64) []record {
	var records []record
	for _, name := range slices.Sorted(maps.Keys(d.changed)) {
		path := filepath.Join(d.path, name)
		n, sub := d.files[name], j.dirs[path]
		kind := kind(0)
		switch {
		case n != nil && n.fresh:
			if writes, ok := synced[n]; !ok || writes != n.writes {
				continue
			}
			n.fresh, n.large, n.content = false, false, nil
			kind = kindForget
		case n != nil:
		case sub != nil && sub.fresh:
			kind = kindDir
		case sub == nil:
			kind = kindGone
		}
		delete(d.changed, name)
		if kind != 0 {
			records = append(records, record{kind: kind, path: j.rel(path)})
		}
	}
	return records
}

// madeLocked notes which commit has the creation of directories.
func (j *FS) madeLocked(records []record, c *commit) {
	for _, r := range records {
		if r.kind == kindDir {
			sub := j.dirs[filepath.Join(j.root, r.path)]
			sub.fresh, sub.made = false, c
		}
	}
}

// syncUp makes the entries of a directory durable in the file system itself, and the directory's own as far up as the
// file system may not have them.
func (j *FS) syncUp(name string) error {
	for {
		if err := j.FS.SyncDir(name); err != nil {
			return err
		}
		j.mu.Lock()
		d := j.dirs[name]
		known := name == j.root || d == nil || !d.fresh && !counts(d.made)
		j.mu.Unlock()
		if known {
			return nil
		}
		name = filepath.Dir(name)
	}
}
