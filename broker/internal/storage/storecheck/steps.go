package storecheck

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
)

// The scratch objects, and the content of the small one.
const (
	small    = "small"
	large    = "large"
	replaced = "replaced"
	content  = "flotilla object-store check"
	// largeBytes makes every cloud's store upload in parts, and apply its storage class.
	largeBytes = remote.PartBytes + 1
)

var objects = []string{small, large, replaced}

var errNoObject = &remark{Skipped, "an earlier step has failed"}

type step struct {
	name string
	op   objectstore.Operation
	run  func(*check, context.Context) error
}

// steps begins with a read, so that an unreachable store leaves no doubt about what was written.
var steps = []step{
	{"list", objectstore.OpList, (*check).list},
	{"get a missing object", objectstore.OpStat, (*check).getMissing},
	{"create", objectstore.OpCreate, (*check).create},
	{"refuse an overwrite", objectstore.OpCreate, (*check).overwrite},
	{"create in parts", objectstore.OpCreateLarge, (*check).createLarge},
	{"refuse an overwrite in parts", objectstore.OpCreateLarge, (*check).overwriteLarge},
	{"get a range", objectstore.OpGet, (*check).getRange},
	{"stat", objectstore.OpStat, (*check).stat},
	{"replace", objectstore.OpReplace, (*check).replace},
	{"refuse a stale replace", objectstore.OpReplace, (*check).replaceStale},
	{"list new objects", objectstore.OpList, (*check).listStored},
	{"delete", objectstore.OpDelete, (*check).delete},
	{"abort uploads", objectstore.OpAbortUploads, (*check).abortUploads},
	{"read versioning", objectstore.OpVersioning, (*check).versioning},
}

// list fails if the store's listing lacks an object that this run has stored.
func (c *check) list(ctx context.Context) error {
	listed := map[string]bool{}
	for info, err := range c.store.List(ctx, c.prefix) {
		if err != nil {
			return err
		}
		if object := strings.TrimPrefix(info.Name, c.prefix); c.stored[object] {
			listed[object] = true
		}
	}
	if len(listed) != len(c.stored) {
		return fmt.Errorf("%w: the listing has %d of %d new objects", errWrongAnswer, len(listed), len(c.stored))
	}
	return nil
}

func (c *check) listStored(ctx context.Context) error {
	if len(c.stored) == 0 {
		return errNoObject
	}
	return c.list(ctx)
}

// getMissing is a cluster's first request. It needs the answer "not found", which S3 gives only to those who may list.
func (c *check) getMissing(ctx context.Context) error {
	_, _, err := c.store.Load(ctx, c.prefix+"missing")
	switch {
	case err == nil:
		return fmt.Errorf("%w: it has returned an object that does not exist", errWrongAnswer)
	case errors.Is(err, objectstore.ErrNotFound):
		return nil
	}
	return err
}

func (c *check) put(ctx context.Context, object string, data []byte) error {
	return c.write(object, func(name string) error {
		return c.store.Create(ctx, name, bytes.NewReader(data), int64(len(data)))
	})
}

// putAgain writes the same content, so that the later steps pass even if the store accepts it.
func (c *check) putAgain(ctx context.Context, object string, data []byte) error {
	if !c.stored[object] {
		return errNoObject
	}
	return objectstore.ExpectConflict(c.put(ctx, object, data))
}

func (c *check) create(ctx context.Context) error { return c.put(ctx, small, []byte(content)) }

func (c *check) overwrite(ctx context.Context) error { return c.putAgain(ctx, small, []byte(content)) }

func (c *check) createLarge(ctx context.Context) error {
	return c.put(ctx, large, make([]byte, largeBytes))
}

func (c *check) overwriteLarge(ctx context.Context) error {
	return c.putAgain(ctx, large, make([]byte, largeBytes))
}

func (c *check) getRange(ctx context.Context) error {
	if !c.stored[small] {
		return errNoObject
	}
	const offset, length = 9, 12
	body, err := c.store.Get(ctx, c.prefix+small, offset, length)
	if err != nil {
		return err
	}
	defer body.Close()
	data, err := io.ReadAll(io.LimitReader(body, length+1))
	if err == nil && string(data) != content[offset:offset+length] {
		return fmt.Errorf("%w: the range has other bytes than were written", errWrongAnswer)
	}
	return err
}

func (c *check) stat(ctx context.Context) error {
	if !c.stored[small] {
		return errNoObject
	}
	info, err := c.store.Stat(ctx, c.prefix+small)
	if err == nil && info.Size != int64(len(content)) {
		return fmt.Errorf("%w: the size is %d, and %d bytes were written", errWrongAnswer, info.Size, len(content))
	}
	return err
}

// replace writes an object twice, as a renewal of the owner object does.
func (c *check) replace(ctx context.Context) error {
	err := c.write(replaced, func(name string) error { return c.store.Replace(ctx, name, []byte("first"), "") })
	if err != nil {
		return err
	}
	name := c.prefix + replaced
	_, version, err := c.store.Load(ctx, name)
	if err != nil { // the steps that read report this, with their permissions
		return &remark{Skipped, "cannot read the object's version: " + err.Error()}
	}
	if err := c.store.Replace(ctx, name, []byte(content), version); err != nil {
		return err
	}
	data, _, err := c.store.Load(ctx, name)
	if err != nil {
		return err
	}
	if string(data) != content {
		return fmt.Errorf("%w: a read after the write has returned the old content", errWrongAnswer)
	}
	c.stale = version
	return nil
}

func (c *check) replaceStale(ctx context.Context) error {
	if c.stale == "" {
		return errNoObject
	}
	name := c.prefix + replaced
	if err := objectstore.ExpectConflict(c.store.Replace(ctx, name, []byte(content), c.stale)); err != nil {
		return err
	}
	return objectstore.CheckConditions(ctx, c.store, name, []byte(content))
}

// delete tests the permission even if the object was not created, because deleting a missing object succeeds.
func (c *check) delete(ctx context.Context) error {
	if err := c.store.Delete(ctx, c.prefix+small); err != nil {
		return err
	}
	if _, err := c.store.Stat(ctx, c.prefix+small); err == nil {
		return fmt.Errorf("%w: the object still exists", errWrongAnswer)
	}
	delete(c.dirty, small)
	return nil
}

// abortUploads breaks off an upload. A store that may not abort it leaves it behind, and AbortUploads then fails.
func (c *check) abortUploads(ctx context.Context) error {
	store, ok := c.store.(objectstore.Aborter)
	_, isDir := c.store.(*objectstore.Dir) // it ignores the prefix, and would discard a cluster's uploads
	if !ok || isDir {
		return &remark{Skipped, "this store needs no such request"}
	}
	_ = c.store.Create(ctx, c.prefix+"unfinished", strings.NewReader(""), largeBytes) // fails, as the body is short
	return store.AbortUploads(ctx, c.prefix, time.Now().Add(objectstore.UploadAgeMax))
}

// versioning never fails, because brokers work without the answer.
func (c *check) versioning(ctx context.Context) error {
	store, ok := c.store.(objectstore.Inspector)
	if !ok {
		return &remark{Skipped, "this store keeps no versions"}
	}
	v, err := store.Versioning(ctx)
	switch {
	case err != nil:
		return &remark{Skipped, err.Error()}
	case !v.Known:
		needs := strings.Join(c.permissions(objectstore.OpVersioning), ", ")
		return &remark{Skipped, "the server does not tell, or these optional permissions are missing: " + needs}
	case v.Warning() != "":
		return &remark{Warned, v.Warning()}
	}
	return nil
}
