package salvage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/crc"
	"github.com/flotilla-log/flotilla/raftlog"
)

// attemptsMax is how often one copy of an object is requested.
const attemptsMax = 5

// reader passes the evicted entries of one log to fn.
type reader struct {
	ctx   context.Context
	store objectstore.Store
	opts  raftlog.InspectOptions
	fn    func(raftlog.EntryInfo) error
	local *raftlog.Report

	prefixes []string      // that have objects of the partition
	next     record.Offset // all records before it were read, are in a gap, or are not wanted
	read     raftlog.Report
	gaps     []Gap
	stopped  error // by fn
}

func (r *reader) readEvicted(c *partition.RemoteCatalog) error {
	if err := r.findPrefixes(c); err != nil {
		return err
	}
	r.next = c.LogStart()
	var page []byte // the one that wanted has just accepted
	wanted := func(o partition.RemoteObject) bool {
		if o.Info.NextOffset <= r.next || o.Info.BaseOffset >= r.local.FirstOffset {
			return false
		}
		var err error
		switch {
		case !r.inRange(o.Info.FirstIndex, o.Info.LastIndex):
			r.next = o.Info.NextOffset
			return false
		case r.store == nil:
			err = errors.New("they are in the object store: pass --object-store")
		case o.Page:
			page, err = r.readPage(o)
		}
		if err != nil {
			r.skip(o, err)
		}
		return err == nil
	}
	for o, err := range c.Objects(wanted, func(string) ([]byte, error) { return page, nil }) {
		if err == nil && !o.Page {
			err = r.readObject(o)
		}
		if err != nil {
			return err
		}
	}
	r.addGap(r.next, r.local.FirstOffset, "this replica has no record of their objects")
	return nil
}

func (r *reader) inRange(first, last raftlog.Index) bool {
	return last >= r.opts.From && (r.opts.To == 0 || first <= r.opts.To)
}

// findPrefixes lists the store, because only the cluster's metadata has the topic's ID, and because a restored topic
// may still borrow its objects. A name has 64 random bits, so all objects that have it are copies of one.
func (r *reader) findPrefixes(c *partition.RemoteCatalog) error {
	if r.store == nil {
		return nil
	}
	names := map[string]bool{}
	collect := func(o partition.RemoteObject) bool {
		names[o.Name] = true
		return false
	}
	for _, err := range c.Objects(collect, nil) {
		return err
	}
	for o, err := range r.store.List(r.ctx, "") {
		if err != nil {
			return fmt.Errorf("listing the object store: %w", err)
		}
		if prefix, name := path.Split(o.Name); names[name] && !slices.Contains(r.prefixes, prefix) {
			r.prefixes = append(r.prefixes, prefix)
		}
	}
	return nil
}

func (r *reader) readPage(o partition.RemoteObject) (page []byte, err error) {
	err = r.download(o.Name, o.Info.Size, func(_ string, body io.Reader) (err error) {
		page, err = io.ReadAll(body)
		if err == nil && crc.Sum(page) != o.Info.Checksum {
			return raftlog.ErrCorruptObject
		}
		return err
	})
	return page, err
}

// readObject returns only the errors that end the inspection.
func (r *reader) readObject(o partition.RemoteObject) error {
	err := r.download(o.Name, o.Info.SegmentBytes, func(name string, body io.Reader) error {
		return raftlog.InspectObject(body, name, o.Info, r.entry)
	})
	if stopped := errors.Join(r.stopped, r.ctx.Err()); stopped != nil {
		return stopped
	}
	if err != nil {
		r.skip(o, err)
	}
	r.next = o.Info.NextOffset
	return nil
}

// download calls use with one copy of an object after another, until it succeeds.
func (r *reader) download(name string, length int64, use func(name string, body io.Reader) error) error {
	err := objectstore.ErrNotFound
	for _, prefix := range r.prefixes {
		pauses := wake.NewBackoff(50*time.Millisecond, time.Second)
		for range attemptsMax {
			failure := r.get(prefix+name, length, use)
			if failure == nil || r.stopped != nil {
				return failure
			}
			if errors.Is(failure, objectstore.ErrNotFound) {
				break
			}
			err = failure
			if errors.Is(failure, raftlog.ErrCorruptObject) || !wake.Pause(r.ctx, pauses.NextBackOff()) {
				break
			}
		}
	}
	return fmt.Errorf("object %s: %w", name, err)
}

func (r *reader) get(name string, length int64, use func(string, io.Reader) error) error {
	body, err := r.store.Get(r.ctx, name, 0, length)
	if err != nil {
		return err
	}
	defer body.Close()
	return use(name, body)
}

// entry passes on an entry, unless an earlier download has, or the local log will.
func (r *reader) entry(e raftlog.EntryInfo) error {
	isLocal := r.local.FirstIndex > 0 && e.Index >= r.local.FirstIndex
	if isLocal || e.Index <= r.read.LastIndex {
		return nil
	}
	r.count(e)
	if r.inRange(e.Index, e.Index) {
		r.stopped = r.fn(e)
	}
	return r.stopped
}

func (r *reader) count(e raftlog.EntryInfo) {
	if r.read.Entries == 0 {
		r.read.FirstIndex = e.Index
	}
	r.read.Entries++
	r.read.LastIndex = e.Index
	switch b := e.Batch; {
	case b == nil:
	case !b.Accepted:
		r.read.DeadBatches++
	default:
		if r.read.Batches == 0 {
			r.read.FirstOffset = b.BaseOffset
		}
		r.read.Batches++
		r.read.Records += int64(b.Records)
		r.next = max(r.next, b.LastOffset+1)
	}
}

// skip makes a gap of the records of an object or a page that were not read.
func (r *reader) skip(o partition.RemoteObject, cause error) {
	r.addGap(r.next, min(o.Info.NextOffset, r.local.FirstOffset), cause.Error())
	r.next = o.Info.NextOffset
}

func (r *reader) addGap(from, next record.Offset, reason string) {
	onlyLocalWanted := r.local.FirstIndex > 0 && r.opts.From >= r.local.FirstIndex
	if from >= next || onlyLocalWanted {
		return
	}
	if n := len(r.gaps); n > 0 && r.gaps[n-1].Next == from && r.gaps[n-1].Reason == reason {
		r.gaps[n-1].Next = next
		return
	}
	r.gaps = append(r.gaps, Gap{from, next, reason})
}

// addTo extends the report of the local log by the evicted entries.
func (r *reader) addTo(report *raftlog.Report) {
	if r.read.Entries > 0 {
		report.FirstIndex, report.LastIndex = r.read.FirstIndex, max(report.LastIndex, r.read.LastIndex)
	}
	if r.read.Batches > 0 {
		report.FirstOffset = r.read.FirstOffset
	}
	report.Entries += r.read.Entries
	report.Batches += r.read.Batches
	report.Records += r.read.Records
	report.DeadBatches += r.read.DeadBatches
}
