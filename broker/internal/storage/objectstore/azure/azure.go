// Package azure is the object store on Azure Blob Storage. Objects are block blobs, and a version is an ETag.
package azure

import (
	"bytes"
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/bloberror"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
)

var errIncomplete = errors.New("the response of the service is incomplete")

// Store implements objectstore.Store, Inspector and Permissioner. It is no Aborter, because Azure itself discards the
// blocks of an unfinished upload after a week.
type Store struct {
	cfg     Config
	clients *clients
	buffers remote.Buffers
	// versioned says whether the last write has made a version. It is nil before the first write.
	versioned atomic.Pointer[bool]
}

// New reads the configured files and sends no request.
func New(cfg Config) (*Store, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	c, err := newClients(cfg)
	if err != nil {
		return nil, err
	}
	return &Store{cfg: cfg, clients: c, buffers: remote.NewBuffers(cfg.Options)}, nil
}

// Close closes idle connections.
func (s *Store) Close() { s.clients.close() }

// blob checks a name, and returns its client with the current credentials.
func (s *Store) blob(name string) (*blockblob.Client, error) {
	if err := objectstore.CheckName(name); err != nil {
		return nil, err
	}
	account, err := s.clients.current()
	if err != nil {
		return nil, err
	}
	return account.NewContainerClient(s.cfg.Container).NewBlockBlobClient(s.cfg.KeyPrefix() + name), nil
}

// wrap names the object, and translates the service's error codes. It drops the body of the response, which can quote
// the signature of the request. The status alone does not suffice: a missing container has 404, and a lease has 412.
func wrap(name string, err error) error {
	if err == nil {
		return nil
	}
	response, ok := errors.AsType[*azcore.ResponseError](err)
	switch {
	case !ok:
	case bloberror.HasCode(err, bloberror.BlobNotFound):
		err = objectstore.ErrNotFound
	case bloberror.HasCode(err, bloberror.BlobAlreadyExists, bloberror.ConditionNotMet):
		err = objectstore.ErrConflict
	case response.StatusCode == http.StatusRequestedRangeNotSatisfiable:
		err = io.ErrUnexpectedEOF
	case response.StatusCode == http.StatusUnauthorized || response.StatusCode == http.StatusForbidden:
		err = fmt.Errorf("%w: status %d, code %.100q", objectstore.ErrDenied, response.StatusCode, response.ErrorCode)
	default:
		err = fmt.Errorf("status %d, code %.100q", response.StatusCode, response.ErrorCode)
	}
	return fmt.Errorf("%s: %w", name, err)
}

// value returns the zero value for a field that a response lacks.
func value[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}

// metadata looks up a key, whose case the HTTP client changes.
func metadata(m map[string]*string, key string) string {
	for k, v := range m {
		if strings.EqualFold(k, key) {
			return value(v)
		}
	}
	return ""
}

// isDirectory recognizes the empty blob as which a hierarchical namespace presents a directory.
func isDirectory(m map[string]*string) bool {
	return strings.EqualFold(metadata(m, "hdi_isfolder"), "true")
}

// Get implements objectstore.Store.
func (s *Store) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	if length <= 0 || offset < 0 { // HTTP cannot ask for an empty range
		info, err := s.Stat(ctx, name)
		if err != nil {
			return nil, err
		}
		if length, err = objectstore.RangeLength(name, info.Size, offset, length); err != nil {
			return nil, err
		} else if length == 0 {
			return http.NoBody, nil
		}
	}
	resp, err := s.download(ctx, name, blob.HTTPRange{Offset: offset, Count: length})
	if err != nil {
		return nil, err
	}
	if offset > 0 && !strings.HasPrefix(value(resp.ContentRange), fmt.Sprintf("bytes %d-", offset)) {
		_ = resp.Body.Close()
		return nil, fmt.Errorf("%s: the server ignored the requested range", name)
	}
	return readCloser{objectstore.Exactly(resp.Body, length), resp.Body}, nil
}

type readCloser struct {
	io.Reader
	io.Closer
}

func (s *Store) download(ctx context.Context, name string, r blob.HTTPRange) (*blob.DownloadStreamResponse, error) {
	b, err := s.blob(name)
	if err != nil {
		return nil, err
	}
	resp, err := b.DownloadStream(ctx, &blob.DownloadStreamOptions{Range: r})
	if err != nil {
		return nil, wrap(name, err)
	}
	if isDirectory(resp.Metadata) {
		_ = resp.Body.Close()
		return nil, wrap(name, objectstore.ErrNotFound)
	}
	return &resp, nil
}

// Stat implements objectstore.Store.
func (s *Store) Stat(ctx context.Context, name string) (objectstore.Info, error) {
	b, err := s.blob(name)
	if err != nil {
		return objectstore.Info{}, err
	}
	p, err := b.GetProperties(ctx, nil)
	switch {
	case err != nil:
	case isDirectory(p.Metadata):
		err = objectstore.ErrNotFound
	case p.ContentLength == nil:
		err = errIncomplete
	}
	return objectstore.Info{Name: name, Size: value(p.ContentLength), Modified: value(p.LastModified)}, wrap(name, err)
}

// Load implements objectstore.Store. It checks the MD5 that Azure keeps for a blob that was written in one request.
func (s *Store) Load(ctx context.Context, name string) ([]byte, objectstore.Version, error) {
	resp, err := s.download(ctx, name, blob.HTTPRange{})
	if err != nil {
		return nil, "", err
	}
	defer resp.Body.Close()
	data, err := objectstore.ReadSmall(name, resp.Body)
	switch {
	case err != nil:
		return nil, "", err
	case value(resp.ETag) == "":
		return nil, "", wrap(name, errIncomplete)
	case len(resp.ContentMD5) > 0 && !bytes.Equal(resp.ContentMD5, contentMD5(data)):
		return nil, "", fmt.Errorf("%s: the content does not match its MD5", name)
	}
	return data, objectstore.Version(*resp.ETag), nil
}

func contentMD5(data []byte) []byte {
	sum := md5.Sum(data)
	return sum[:]
}

// Delete implements objectstore.Store. It fails for a blob of which somebody has taken a snapshot.
func (s *Store) Delete(ctx context.Context, name string) error {
	b, err := s.blob(name)
	if err != nil {
		return err
	}
	_, err = b.Delete(ctx, nil)
	if bloberror.HasCode(err, bloberror.BlobNotFound) {
		return nil
	}
	return wrap(name, err)
}
