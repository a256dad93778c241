// Package s3 is the object store on Amazon S3 and compatible servers.
package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
)

const defaultRegion = "us-east-1"

// Config says where the objects are.
type Config struct {
	remote.Options
	Bucket string
	// Region defaults to us-east-1.
	Region string
	// Addressing puts the bucket into the path or into the host name. Empty: the host name on services that are known to
	// support that.
	Addressing string
}

// Validate reads no files. Its errors do not quote the endpoint, which may contain a password.
func (c *Config) Validate() error {
	if s3utils.CheckValidBucketNameStrict(c.Bucket) != nil {
		return errors.New("the bucket name must have 3 to 63 lower-case letters, digits, dots or hyphens")
	}
	endpoint, err := c.endpoint()
	if err == nil {
		err = c.checkAddressing(endpoint)
	}
	return cmp.Or(c.Options.Validate(), err, checkClass(c.StorageClass, c.Endpoint == ""))
}

// checkClass refuses archive classes. Servers other than Amazon S3 can have classes of their own.
func checkClass(class string, amazon bool) error {
	known := []string{"STANDARD", "STANDARD_IA", "ONEZONE_IA", "INTELLIGENT_TIERING", "GLACIER_IR", "REDUCED_REDUNDANCY"}
	switch {
	case strings.EqualFold(class, "GLACIER") || strings.EqualFold(class, "DEEP_ARCHIVE"):
		return fmt.Errorf("objects of the storage class %s cannot be read without a restore: use GLACIER_IR", class)
	case amazon && class != "" && !slices.Contains(known, class):
		return fmt.Errorf("the storage class must be one of %s", strings.Join(known, ", "))
	case strings.ContainsFunc(class, func(r rune) bool { return r <= ' ' || r > '~' }):
		return errors.New("the storage class must be printable ASCII without spaces")
	}
	return nil
}

// errGoogle refuses writes only, so that backups that were copied to such a bucket stay readable.
var errGoogle = errors.New("the S3 interface of Google Cloud Storage ignores conditional writes: " +
	"use gs://BUCKET/PREFIX")

func isGoogle(host string) bool {
	return strings.HasSuffix(strings.TrimSuffix(strings.ToLower(host), "."), ".googleapis.com")
}

func (c *Config) endpoint() (*url.URL, error) { return c.EndpointOr("https://" + globalHost) }

// Store implements objectstore.Store.
type Store struct {
	core      *minio.Core
	transport *remote.Transport
	identity  *identity // nil with a credentials file
	options   remote.Options
	amazon    bool
	google    bool
	bucket    string
	prefix    string // empty, or ends with a slash
	buffers   remote.Buffers
}

// New reads the configured files and sends no request.
func New(cfg Config) (*Store, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	var keys credentials.Provider = credentialsFile{cfg.CredentialsFile, cfg.LastValid}
	var id *identity
	var err error
	if cfg.WorkloadIdentity {
		id, err = newIdentity(cfg, os.Getenv)
		keys = id
	} else {
		_, err = keys.RetrieveWithCredContext(nil)
	}
	if err != nil {
		return nil, err
	}
	t, err := remote.NewTransport(cfg.Options)
	if err != nil {
		return nil, err
	}
	endpoint, _ := cfg.endpoint()
	core, err := newCore(endpoint, cfg.route(endpoint), cmp.Or(cfg.Region, defaultRegion), keys, t)
	if err != nil {
		return nil, err
	}
	return &Store{core: core, transport: t, bucket: cfg.Bucket, prefix: cfg.KeyPrefix(),
		buffers: remote.NewBuffers(cfg.Options), identity: id, options: cfg.Options,
		amazon: s3utils.IsAmazonEndpoint(*endpoint), google: isGoogle(endpoint.Hostname())}, nil
}

// Close ends the renewal of credentials, and closes idle connections.
func (s *Store) Close() {
	if s.identity != nil {
		s.identity.close()
	}
	s.transport.CloseIdleConnections()
}

// wrap names the object, and translates the server's error codes.
func wrap(name string, err error) error {
	if err == nil {
		return nil
	}
	switch response := minio.ToErrorResponse(err); {
	case response.Code == minio.NoSuchKey:
		err = objectstore.ErrNotFound
	case response.StatusCode == http.StatusPreconditionFailed:
		err = objectstore.ErrConflict
	case response.StatusCode == http.StatusRequestedRangeNotSatisfiable:
		err = io.ErrUnexpectedEOF
	case response.StatusCode == http.StatusUnauthorized || response.StatusCode == http.StatusForbidden:
		err = fmt.Errorf("%w: %s: %w", objectstore.ErrDenied, response.Code, err)
	case response.Code != "":
		err = fmt.Errorf("%s: %w", response.Code, err)
	}
	return fmt.Errorf("%s: %w", name, err)
}

// Get implements objectstore.Store.
func (s *Store) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	if err := objectstore.CheckName(name); err != nil {
		return nil, err
	}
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
	var opts minio.GetObjectOptions
	if err := opts.SetRange(offset, offset+length-1); err != nil {
		return nil, wrap(name, err)
	}
	body, _, header, err := s.core.GetObject(ctx, s.bucket, s.prefix+name, opts)
	if err != nil {
		return nil, wrap(name, err)
	}
	if offset > 0 && !strings.HasPrefix(header.Get("Content-Range"), fmt.Sprintf("bytes %d-", offset)) {
		_ = body.Close()
		return nil, fmt.Errorf("%s: the server ignored the requested range", name)
	}
	return readCloser{objectstore.Exactly(body, length), body}, nil
}

type readCloser struct {
	io.Reader
	io.Closer
}

// Stat implements objectstore.Store.
func (s *Store) Stat(ctx context.Context, name string) (objectstore.Info, error) {
	if err := objectstore.CheckName(name); err != nil {
		return objectstore.Info{}, err
	}
	o, err := s.core.StatObject(ctx, s.bucket, s.prefix+name, minio.StatObjectOptions{})
	return objectstore.Info{Name: name, Size: o.Size, Modified: o.LastModified}, wrap(name, err)
}

// Load implements objectstore.Store.
func (s *Store) Load(ctx context.Context, name string) ([]byte, objectstore.Version, error) {
	if err := objectstore.CheckName(name); err != nil {
		return nil, "", err
	}
	body, info, _, err := s.core.GetObject(ctx, s.bucket, s.prefix+name, minio.GetObjectOptions{})
	if err != nil {
		return nil, "", wrap(name, err)
	}
	defer body.Close()
	data, err := objectstore.ReadSmall(name, body)
	return data, objectstore.Version(info.ETag), err
}

// List implements objectstore.Store.
func (s *Store) List(ctx context.Context, prefix string) iter.Seq2[objectstore.Info, error] {
	return func(yield func(objectstore.Info, error) bool) {
		err := objectstore.CheckPrefix(prefix)
		if err != nil {
			yield(objectstore.Info{}, err)
			return
		}
		opts := minio.ListObjectsOptions{Prefix: s.prefix + prefix, Recursive: true}
		for o := range s.core.ListObjectsIter(ctx, s.bucket, opts) {
			if err = o.Err; err != nil {
				break
			}
			info := objectstore.Info{Name: strings.TrimPrefix(o.Key, s.prefix), Size: o.Size, Modified: o.LastModified}
			if objectstore.CheckName(info.Name) == nil && !yield(info, nil) { // some servers list folders
				return
			}
		}
		// minio-go ends a cancelled listing without an error.
		if err = cmp.Or(err, ctx.Err()); err != nil {
			yield(objectstore.Info{}, wrap("listing "+prefix, err))
		}
	}
}

// Delete implements objectstore.Store.
func (s *Store) Delete(ctx context.Context, name string) error {
	if err := objectstore.CheckName(name); err != nil {
		return err
	}
	err := wrap(name, s.core.RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{}))
	if errors.Is(err, objectstore.ErrNotFound) {
		return nil
	}
	return err
}
