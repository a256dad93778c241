package broker

import (
	"context"
	"fmt"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/objectstore"
)

// ObjectStoreConfig names the store for tiered topics and backups. All brokers of a cluster need the same store.
type ObjectStoreConfig struct {
	// URL is file:///directory. Empty: there is no store.
	URL string
}

// openBucket sends no request, so that a broker starts while the store is down.
func (b *Broker) openBucket(context.Context) error {
	if b.bucket = b.cfg.Seams.ObjectStore; b.bucket != nil || b.cfg.ObjectStore.URL == "" {
		return nil
	}
	dir, ok := strings.CutPrefix(b.cfg.ObjectStore.URL, "file://")
	if !ok {
		return fmt.Errorf("%w: the object store must be file:///directory", ErrConfig)
	}
	b.bucket = objectstore.NewDir(dir)
	return nil
}

func (b *Broker) openFence(context.Context) error {
	b.fence = objectstore.Unfenced{}
	if b.bucket != nil {
		b.objects = objectstore.Guard(b.bucket, b.fence)
	}
	return nil
}
