package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/s3"
	"github.com/flotilla-log/flotilla/broker/internal/storage/ownership"
)

// ObjectStoreConfig names the store for tiered topics and backups. All brokers of a cluster need the same store.
type ObjectStoreConfig struct {
	// URL is s3://bucket/prefix or file:///directory. Empty: there is no store. The other fields are for S3.
	URL string
	// Endpoint is the URL of an S3-compatible server. Empty: Amazon S3.
	Endpoint string
	// Region defaults to us-east-1.
	Region string
	// CredentialsFile is an AWS credentials file, and the only source of credentials. It is read for each request.
	CredentialsFile string
	// CAFile has the certificate authorities of the endpoint. Empty: those of the system.
	CAFile string
}

// Validate reads no files and sends no request.
func (c ObjectStoreConfig) Validate() error {
	if _, _, err := c.parse(); err != nil {
		return fmt.Errorf("%w: object store: %w", ErrConfig, err)
	}
	return nil
}

// parse returns a directory, a bucket or neither. Its errors do not quote the URL, which may contain a password.
func (c ObjectStoreConfig) parse() (dir string, bucket *s3.Config, err error) {
	u, err := url.Parse(c.URL)
	switch {
	case err != nil || u.User != nil || strings.ContainsAny(c.URL, "?#"):
	case u.Scheme == "s3":
		bucket = &s3.Config{Bucket: u.Host, Region: c.Region, Options: remote.Options{Prefix: strings.Trim(u.Path, "/"),
			Endpoint: c.Endpoint, CredentialsFile: c.CredentialsFile, CAFile: c.CAFile}}
		return "", bucket, bucket.Validate()
	case c != ObjectStoreConfig{URL: c.URL}:
		return "", nil, errors.New("an endpoint, region, credentials file or CA file requires an s3:// URL")
	case c.URL == "" || u.Scheme == "file" && u.Host == "" && len(u.Path) > 1:
		return u.Path, nil, nil
	}
	return "", nil, errors.New("the URL must be s3://bucket/prefix or file:///directory, without credentials or a query")
}

// open sends no request, so that a broker starts while the store is down. The store is nil if none is configured.
func (c ObjectStoreConfig) open(memoryLimit int64) (_ objectstore.Store, closeStore func(), _ error) {
	dir, bucket, _ := c.parse()
	switch err := c.Validate(); {
	case err != nil || c.URL == "":
		return nil, func() {}, err
	case dir != "":
		return objectstore.NewDir(dir), func() {}, nil
	}
	if memoryLimit > 0 {
		bucket.Uploads = int(min(max(memoryLimit/(512<<20), 1), 4))
	}
	store, err := s3.New(*bucket)
	if err != nil {
		return nil, nil, fmt.Errorf("object store: %w", err)
	}
	return store, store.Close, nil
}

func (b *Broker) openBucket(context.Context) error {
	if b.bucket = b.cfg.Seams.ObjectStore; b.bucket != nil {
		return nil
	}
	store, closeStore, err := b.cfg.ObjectStore.open(b.cfg.Memory.LimitBytes)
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
