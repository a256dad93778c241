package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/azure"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/gcs"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/s3"
	"github.com/flotilla-log/flotilla/broker/internal/storage/ownership"
)

// ObjectStoreConfig names the store for tiered topics and backups. All brokers of a cluster need the same store.
type ObjectStoreConfig struct {
	// URL is s3://bucket/prefix, gs://bucket/prefix, azblob://account/container/prefix or file:///directory. Empty: there
	// is no store. A directory takes none of the other fields.
	URL string
	// Endpoint is the URL of the service, such as an S3-compatible server. Empty: the cloud's own.
	Endpoint string
	// Region is for S3 only, and defaults to us-east-1.
	Region string
	// CredentialsFile is the only source of credentials, and may be replaced while the broker runs. The value "auto"
	// selects the platform's workload identity, unless the store is S3 and the working directory has a file of that name.
	CredentialsFile string
	// CAFile has the certificate authorities of the endpoint. Empty: those of the system.
	CAFile string
	// KMSKey is the KMS key, or on Azure the encryption scope, of new objects. Empty: the bucket's default.
	KMSKey string
	// StorageClass is the storage class, or on Azure the access tier, of large objects. Empty: the bucket's default.
	StorageClass string
	// Addressing is for S3 only: "path" for ENDPOINT/BUCKET, or "virtual" for BUCKET.ENDPOINT. Empty: virtual on Amazon
	// S3, and path on most other servers.
	Addressing string
}

// autoCredentials is the CredentialsFile that selects workload identity.
const autoCredentials = "auto"

// Validate reads no files and sends no request.
func (c ObjectStoreConfig) Validate() error {
	_, err := c.parse(c.options())
	return err
}

func (c ObjectStoreConfig) options() remote.Options {
	o := remote.Options{Endpoint: c.Endpoint, CredentialsFile: c.CredentialsFile, CAFile: c.CAFile, KMSKey: c.KMSKey,
		StorageClass: c.StorageClass}
	if c.CredentialsFile == autoCredentials {
		o.CredentialsFile, o.WorkloadIdentity = "", true
	}
	return o
}

// hasFileNamedAuto reports whether "auto" names a file of S3 keys. Such a command line is valid in releases without
// workload identity, and an upgrade must not change the identity that it uses.
func (c ObjectStoreConfig) hasFileNamedAuto() bool {
	if c.CredentialsFile != autoCredentials || !strings.HasPrefix(strings.ToLower(c.URL), "s3:") {
		return false
	}
	info, err := os.Stat(autoCredentials)
	return err == nil && !info.IsDir()
}

// storeOpener returns a store and the function that closes it.
type storeOpener func() (objectstore.Store, func(), error)

// parse validates the configuration. Its errors do not quote the URL, which may contain a password.
func (c ObjectStoreConfig) parse(o remote.Options) (open storeOpener, err error) {
	u, err := url.Parse(c.URL)
	errURL := errors.New("the URL must be s3://bucket/prefix, gs://bucket/prefix, azblob://account/container/prefix or " +
		"file:///directory, without credentials or a query")
	switch {
	case err != nil || u.User != nil || strings.ContainsAny(c.URL, "?#"):
		err = errURL
	case u.Scheme != "s3" && c.Addressing != "":
		err = errors.New("the choice of addressing requires an s3:// URL")
	case u.Scheme == "s3" || u.Scheme == "gs" || u.Scheme == "azblob":
		open, err = c.parseCloud(u, o)
	case c != ObjectStoreConfig{URL: c.URL}:
		err = errors.New("an endpoint, region, credentials file, CA file, KMS key or storage class requires an s3://, " +
			"gs:// or azblob:// URL")
	case c.URL == "":
		open = func() (objectstore.Store, func(), error) { return nil, func() {}, nil }
	case u.Scheme == "file" && u.Host == "" && len(u.Path) > 1:
		open = func() (objectstore.Store, func(), error) { return objectstore.NewDir(u.Path), func() {}, nil }
	default:
		err = errURL
	}
	if err != nil {
		return nil, fmt.Errorf("%w: object store: %w", ErrConfig, err)
	}
	return open, nil
}

func (c ObjectStoreConfig) parseCloud(u *url.URL, o remote.Options) (storeOpener, error) {
	o.Prefix = strings.Trim(u.Path, "/")
	switch {
	case u.Scheme == "s3":
		cfg := s3.Config{Options: o, Bucket: u.Host, Region: c.Region, Addressing: c.Addressing}
		return cloudOpener(s3.New, cfg), cfg.Validate()
	case c.Region != "":
		return nil, errors.New("a region requires an s3:// URL")
	case u.Scheme == "gs":
		cfg := gcs.Config{Options: o, Bucket: u.Host}
		return cloudOpener(gcs.New, cfg), cfg.Validate()
	}
	cfg := azure.Config{Options: o, Account: u.Host}
	cfg.Container, cfg.Prefix, _ = strings.Cut(o.Prefix, "/")
	return cloudOpener(azure.New, cfg), cfg.Validate()
}

type cloudStore interface {
	objectstore.Store
	Close()
}

func cloudOpener[C any, S cloudStore](newStore func(C) (S, error), cfg C) storeOpener {
	return func() (objectstore.Store, func(), error) {
		store, err := newStore(cfg)
		if err != nil {
			return nil, nil, fmt.Errorf("object store: %w", err)
		}
		return store, store.Close, nil
	}
}

// open sends no request, so that a broker starts while the store is down. The store is nil if none is configured.
func (c ObjectStoreConfig) open(memoryLimit int64) (_ objectstore.Store, closeStore func(), _ error) {
	return c.openKeeping(memoryLimit, new(remote.LastValid))
}

// openKeeping is open for a caller that reports a refused credentials file.
func (c ObjectStoreConfig) openKeeping(memoryLimit int64, last *remote.LastValid) (objectstore.Store, func(), error) {
	o := c.options()
	o.LastValid = last
	if c.hasFileNamedAuto() {
		o.CredentialsFile, o.WorkloadIdentity = autoCredentials, false
	}
	if memoryLimit > 0 {
		o.Uploads = int(min(max(memoryLimit/(512<<20), 1), 4))
	}
	open, err := c.parse(o)
	if err != nil {
		return nil, func() {}, err
	}
	return open()
}

func (b *Broker) openBucket(context.Context) error {
	if b.bucket = b.cfg.Seams.ObjectStore; b.bucket != nil {
		return nil
	}
	if b.cfg.ObjectStore.hasFileNamedAuto() {
		b.log.Warn("the object store's credentials come from the file named auto: name it as ./auto, " +
			"or remove it to use workload identity")
	}
	store, closeStore, err := b.cfg.ObjectStore.openKeeping(b.cfg.Memory.LimitBytes, &b.storeCredentials)
	if err == nil {
		b.bucket, b.closers = store, append(b.closers, closeStore)
	}
	return err
}

// ownerEvery is the interval of the periodic work on the object store.
func (b *Broker) ownerEvery() time.Duration {
	if b.cfg.Timing.FastGossip {
		return cmp.Or(b.cfg.Seams.OwnerEvery, time.Second)
	}
	return cmp.Or(b.cfg.Seams.OwnerEvery, 10*time.Second)
}

func (b *Broker) openFence(context.Context) error {
	dir := ownership.DataDir{FS: b.cfg.Seams.FS, Path: b.cfg.DataDir}
	copied, err := dir.CheckCopied()
	if err != nil { // a full disk must not keep the broker from starting
		b.log.Warn("cannot check whether the data directory is a copy", "error", err)
	}
	b.fence = ownership.New(ownership.Config{ID: b.cfg.ID, Incarnation: b.identity.Incarnation(), Metadata: b.node,
		Store: b.bucket, Every: b.ownerEvery(), Logger: b.log.Named("objectstore"), Copied: copied, Adopt: dir.Adopt})
	if b.bucket != nil {
		b.objects = objectstore.Guard(b.bucket, b.fence)
	}
	b.runWhenReady("object store ownership", b.fence.Run)
	return nil
}

// runWhenReady runs a background loop once the broker is ready, and restarts it after a panic.
func (b *Broker) runWhenReady(name string, loop func(context.Context)) {
	b.wg.Go(func() {
		select {
		case <-b.ready:
		case <-b.ctx.Done():
		}
		for b.ctx.Err() == nil && b.panics.Run(panics.Background, name, func() { loop(b.ctx) }) != nil {
			select {
			case <-time.After(b.ownerEvery()):
			case <-b.ctx.Done():
			}
		}
	})
}
