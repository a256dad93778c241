package azure

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/streaming"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/bloberror"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
)

const (
	objectBytesMax = blockblob.MaxBlocks * remote.PartBytes
	// writeIDKey is the metadata key of a random value that identifies the call that wrote a blob. Azure allows no
	// hyphen in a key.
	writeIDKey = "flotillawrite"
)

var errDeleted = errors.New("the object existed, and was deleted during the write")

// write is one conditional write of a blob.
type write struct {
	blob      *blockblob.Client
	name, id  string
	ifVersion objectstore.Version
	scope     *blob.CPKScopeInfo
	tier      *blob.AccessTier
	// versioned is set by a successful response. It says whether the service has made a version.
	versioned *bool
}

func (s *Store) newWrite(name string, ifVersion objectstore.Version, class string) (*write, error) {
	b, err := s.blob(name)
	if err != nil {
		return nil, err
	}
	w := &write{blob: b, name: name, id: rand.Text(), ifVersion: ifVersion}
	if s.cfg.KMSKey != "" {
		w.scope = &blob.CPKScopeInfo{EncryptionScope: &s.cfg.KMSKey}
	}
	if class != "" {
		w.tier = new(tiers[strings.ToLower(class)])
	}
	return w, nil
}

// Create implements objectstore.Store. The service checks the MD5 of each block.
func (s *Store) Create(ctx context.Context, name string, body io.Reader, size int64) error {
	if size < 0 || size > objectBytesMax {
		return fmt.Errorf("%s: an object can have 0 to %d bytes, not %d", name, int64(objectBytesMax), size)
	}
	w, err := s.newWrite(name, "", s.cfg.ClassFor(size))
	if err != nil {
		return err
	}
	body = objectstore.Exactly(body, size)
	if size <= remote.PartBytes {
		err = s.buffers.WithPart(ctx, body, size, func(data []byte) error { return w.put(ctx, data) })
		return s.settle(ctx, w, err)
	}
	// Azure accepts blocks for a blob that exists, and would bill them for a week. The commit checks again.
	if _, err := s.Stat(ctx, name); err == nil {
		return wrap(name, objectstore.ErrConflict)
	} else if !errors.Is(err, objectstore.ErrNotFound) {
		return err
	}
	return s.settle(ctx, w, w.putBlocks(ctx, s.buffers, body, size))
}

// Replace implements objectstore.Store. It does not wait for a buffer, so uploads cannot delay the owner object.
func (s *Store) Replace(ctx context.Context, name string, data []byte, ifVersion objectstore.Version) error {
	if err := objectstore.CheckSmall(name, int64(len(data))); err != nil {
		return err
	}
	w, err := s.newWrite(name, ifVersion, "")
	if err != nil {
		return err
	}
	return remote.Replace(ctx, name, ifVersion, func(ctx context.Context) error {
		return s.settle(ctx, w, w.put(ctx, data))
	})
}

// settle returns the result of a write whose last request has ended with err. After a lost response, the SDK's retry
// conflicts with the first attempt. The write ID of the stored blob tells that case from a conflict with another
// writer. If the ID cannot be read, the result is unknown, and so the error is not ErrConflict.
func (s *Store) settle(ctx context.Context, w *write, err error) error {
	if w.versioned != nil {
		s.versioned.Store(w.versioned)
	}
	// Another writer's commit discards this writer's blocks, which makes the block list invalid.
	blocksLost := bloberror.HasCode(err, bloberror.InvalidBlockList)
	refused := bloberror.HasCode(err, bloberror.BlobAlreadyExists, bloberror.ConditionNotMet, bloberror.BlobNotFound)
	if !refused && !blocksLost {
		return wrap(w.name, err)
	}
	stored, err := w.blob.GetProperties(ctx, nil)
	missing := bloberror.HasCode(err, bloberror.BlobNotFound)
	switch {
	case err == nil && metadata(stored.Metadata, writeIDKey) == w.id:
		return nil
	case err == nil, missing && w.ifVersion != "":
		err = objectstore.ErrConflict
	case missing && blocksLost:
		err = errors.New("the service has discarded the uploaded blocks")
	case missing:
		err = errDeleted
	}
	return wrap(w.name, err)
}

func (w *write) condition() *blob.AccessConditions {
	c := &blob.ModifiedAccessConditions{IfNoneMatch: new(azcore.ETagAny)}
	if w.ifVersion != "" {
		c = &blob.ModifiedAccessConditions{IfMatch: new(azcore.ETag(w.ifVersion))}
	}
	return &blob.AccessConditions{ModifiedAccessConditions: c}
}

func (w *write) put(ctx context.Context, data []byte) error {
	resp, err := w.blob.Upload(ctx, streaming.NopCloser(bytes.NewReader(data)), &blockblob.UploadOptions{
		AccessConditions: w.condition(), Metadata: map[string]*string{writeIDKey: &w.id}, Tier: w.tier,
		CPKScopeInfo: w.scope, TransactionalValidation: blob.TransferValidationTypeMD5(contentMD5(data)),
	})
	if err == nil {
		w.versioned = new(resp.VersionID != nil)
	}
	return err
}

// putBlocks uploads one block at a time, and the blob appears with the commit of the list. All writers of a name share
// one set of uncommitted blocks. The write ID in each block ID keeps a list from naming another writer's block. Azure
// requires that all IDs of a blob have the same length.
func (w *write) putBlocks(ctx context.Context, buffers remote.Buffers, body io.Reader, size int64) error {
	var ids []string
	for ; size > 0; size -= remote.PartBytes {
		id := base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%.26s-%06d", w.id, len(ids)))
		ids = append(ids, id)
		err := buffers.WithPart(ctx, body, min(size, remote.PartBytes), func(data []byte) error {
			_, err := w.blob.StageBlock(ctx, id, streaming.NopCloser(bytes.NewReader(data)), &blockblob.StageBlockOptions{
				CPKScopeInfo: w.scope, TransactionalValidation: blob.TransferValidationTypeMD5(contentMD5(data)),
			})
			return err
		})
		if err != nil {
			return err
		}
	}
	resp, err := w.blob.CommitBlockList(ctx, ids, &blockblob.CommitBlockListOptions{
		AccessConditions: w.condition(), Metadata: map[string]*string{writeIDKey: &w.id}, Tier: w.tier,
		CPKScopeInfo: w.scope,
	})
	if err == nil {
		w.versioned = new(resp.VersionID != nil)
	}
	return err
}
