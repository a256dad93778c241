package keyindex

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"slices"
)

const (
	tmpExt          = ".tmp"
	writeBufferSize = 256 << 10
)

func (x *Index) path(r *run) string {
	return filepath.Join(x.dir, fmt.Sprintf("%020d-%020d-%016x.key", r.From, r.To, r.Salt))
}

// load takes over the runs in the directory, once. With flush=os, a power failure can undo commits, and other records
// then get the same offsets. So load returns ErrBuilding until the position of each run is applied again or lost.
func (x *Index) load() (err error) {
	if x.snapshot().loaded {
		return nil
	}
	if x.found == nil {
		if x.found, err = x.readDir(); err != nil {
			return err
		}
	}
	var newest uint64
	for _, r := range x.found {
		newest = max(newest, r.Applied.Index)
	}
	x.awaited.Store(newest)
	v, c := x.source.View(), contents{loaded: true}
	var unused []*run
	for _, r := range x.found {
		switch held, err := x.source.Holds(r.Applied); {
		case err != nil:
			return err
		case !held || r.To <= c.mem.next:
			unused = append(unused, r)
		case r.Applied.Index > v.Applied.Index:
			return ErrBuilding
		default:
			c.spans = append(c.spans, span{r, max(r.From, c.mem.next)})
			c.mem = memtable{from: r.To, next: r.To, generation: v.Generation}
		}
	}
	if err := x.remove(unused...); err != nil {
		return err
	}
	x.found = nil
	x.awaited.Store(0)
	x.change(func(now *contents) { *now = c })
	return nil
}

// AwaitsEntry reports whether Update has been waiting for the entries up to an index to be applied.
func (x *Index) AwaitsEntry(applied uint64) bool {
	awaited := x.awaited.Load()
	return awaited != 0 && awaited <= applied
}

// readDir returns the valid runs, each before those that it contains, and removes all other files.
func (x *Index) readDir() (runs []*run, err error) {
	infos, err := x.fs.ReadDir(x.dir)
	if err != nil {
		return nil, ignoreMissing(err)
	}
	for _, info := range infos {
		path := filepath.Join(x.dir, info.Name)
		f, err := x.fs.Open(path)
		if err != nil {
			return nil, err
		}
		r, err := openRun(f, info.Size)
		f.Close()
		if err == nil && x.path(r) == path {
			runs = append(runs, r)
			continue
		}
		if filepath.Ext(path) != tmpExt {
			x.source.Corrupt(path, cmp.Or(err, errCorrupt))
		}
		if err := x.fs.Remove(path); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(runs, func(a, b *run) int { return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(b.To, a.To)) })
	return runs, nil
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (x *Index) writeEntries(f footer, entries []Entry) (*run, error) {
	return x.write(f, int64(len(entries))*entryBytes+2*blockBytes, func(w *writer) error {
		for _, e := range sorted(entries) {
			w.add(e)
		}
		return nil
	})
}

// write makes a run of about so many bytes. Its content is durable before it has its name. A failure leaves no file.
func (x *Index) write(f footer, bytes int64, fill func(*writer) error) (*run, error) {
	if err := x.source.CheckSpace(bytes); err != nil {
		return nil, err
	}
	if err := x.makeDir(); err != nil {
		return nil, err
	}
	f.Salt, f.Applied = rand.Uint64(), x.source.View().Applied
	path := x.path(&run{footer: f})
	file, err := x.fs.Create(path + tmpExt)
	if err != nil {
		return nil, err
	}
	buffer := bufio.NewWriterSize(io.NewOffsetWriter(file, 0), int(min(bytes, writeBufferSize)))
	w := newWriter(buffer, f)
	if err = fill(w); err == nil {
		err = cmp.Or(w.finish(), buffer.Flush(), file.Sync())
	}
	if err = cmp.Or(err, file.Close()); err == nil {
		err = x.fs.Rename(path+tmpExt, path)
	}
	if err != nil {
		return nil, errors.Join(err, ignoreMissing(x.fs.Remove(path+tmpExt)))
	}
	return &run{w.footer, slices.Clone(w.fences)}, nil
}

func (x *Index) makeDir() error {
	if _, err := x.fs.Stat(x.dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	parent := filepath.Dir(x.dir)
	if _, err := x.fs.Stat(parent); err != nil { // a replica's directory that was lost must not reappear
		return err
	}
	if err := x.fs.MkdirAll(x.dir); err != nil {
		return err
	}
	return x.fs.SyncDir(parent)
}

// remove deletes files that are out of use, durably.
func (x *Index) remove(runs ...*run) (err error) {
	if len(runs) == 0 {
		return nil
	}
	for _, r := range runs {
		err = errors.Join(err, ignoreMissing(x.fs.Remove(x.path(r))))
	}
	return errors.Join(err, ignoreMissing(x.fs.SyncDir(x.dir)))
}

// install puts a run into use. Its name is durable before the runs that it replaces are removed.
func (x *Index) install(r *run) error {
	var replaced []*run
	x.change(func(c *contents) { replaced = c.insert(r) })
	return errors.Join(x.fs.SyncDir(x.dir), x.remove(replaced...))
}

// forget takes a run out of use, and reports whether it was in use.
func (x *Index) forget(r *run) (used bool) {
	x.change(func(c *contents) {
		rest := slices.DeleteFunc(slices.Clone(c.spans), func(s span) bool { return s.run == r })
		c.spans, used = rest, len(rest) < len(c.spans)
	})
	return used
}

// errChanged means that a run of a snapshot is out of use. The caller starts again.
var errChanged = errors.New("the key index has changed")

// readFailed discards a run that is corrupt or missing, which leaves a hole.
func (x *Index) readFailed(r *run, err error) error {
	if !errors.Is(err, errCorrupt) && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if x.forget(r) {
		x.source.Corrupt(x.path(r), errors.Join(err, x.remove(r)))
	}
	return errChanged
}
