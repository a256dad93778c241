package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sort"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
)

// listingBlockBytes has room for several names of the greatest valid length.
const listingBlockBytes = 4 << 10

// listing has the sizes of the objects with a prefix, in a spool. The spool is a sorted sequence of blocks. A block has
// entries of the form "\n<name without the prefix> <size>", and is filled up with newlines. Valid names have neither a
// newline nor a space.
type listing struct {
	ctx    context.Context
	store  objectstore.Store
	prefix string
	spool  spool
	block  []byte // the one that is being written, and then the one that was read last
	last   string // the greatest name
	// partial is set if the store repeated names or listed them out of order. It is then asked about each absent one.
	partial bool
	// err is the first failure of a lookup. The caller checks it before it relies on the answers.
	err error
}

// newListing lists a prefix. The caller closes the listing.
func newListing(ctx context.Context, store objectstore.Store, dir, prefix string) (*listing, error) {
	l := &listing{ctx: ctx, store: store, prefix: prefix, spool: spool{dir: dir}}
	err := eachObject(ctx, store, prefix, l.add)
	if err == nil {
		err = l.endBlock()
	}
	if err != nil {
		l.close()
		return nil, err
	}
	l.block = bytes.Repeat([]byte("\n"), listingBlockBytes)
	return l, nil
}

func (l *listing) close() { l.spool.close() }

func (l *listing) add(o objectstore.Info) error {
	if objectstore.CheckName(o.Name) != nil { // no manifest can name it
		return nil
	}
	if o.Name <= l.last {
		l.partial = true
		return nil
	}
	l.last = o.Name
	entry := fmt.Sprintf("\n%s %d", strings.TrimPrefix(o.Name, l.prefix), o.Size)
	if len(l.block)+len(entry) > listingBlockBytes {
		if err := l.endBlock(); err != nil {
			return err
		}
	}
	l.block = append(l.block, entry...)
	return nil
}

func (l *listing) endBlock() error {
	if len(l.block) == 0 {
		return nil
	}
	_, err := l.spool.Write(append(l.block, bytes.Repeat([]byte("\n"), listingBlockBytes-len(l.block))...))
	l.block = l.block[:0]
	return err
}

// missing reports whether an extent is not among the objects, or is truncated. After a failure it reports false.
func (l *listing) missing(x extent) bool {
	name, inside := strings.CutPrefix(x.Object, l.prefix)
	if !inside || objectstore.CheckName(x.Object) != nil {
		return true
	}
	key := []byte("\n" + name + " ")
	size, found := l.sizeInBlock(key) // a partition's objects are asked for in about the order of their names
	if !found {
		l.seek(key)
		size, found = l.sizeInBlock(key)
	}
	switch {
	case l.err != nil:
		return false
	case found:
		return size < x.Offset+x.Info.Size
	case !l.partial:
		return true
	}
	err := x.checkSize(l.ctx, l.store)
	if errors.Is(err, objectstore.ErrNotFound) || errors.Is(err, errCorrupt) {
		return true
	}
	l.err = err
	return false
}

func (l *listing) sizeInBlock(key []byte) (size int64, found bool) {
	_, rest, found := bytes.Cut(l.block, key)
	digits, _, _ := bytes.Cut(rest, []byte("\n"))
	size, err := strconv.ParseInt(string(digits), 10, 64)
	return size, found && err == nil
}

// seek reads the last block that does not begin after a key.
func (l *listing) seek(key []byte) {
	first := make([]byte, len(key))
	after := sort.Search(int(l.spool.size()/listingBlockBytes), func(n int) bool {
		l.read(first, n)
		return bytes.Compare(first, key) > 0
	})
	if after > 0 {
		l.read(l.block, after-1)
	}
}

func (l *listing) read(p []byte, block int) {
	if l.err == nil {
		l.err = l.spool.read(p, int64(block)*listingBlockBytes)
	}
}
