package console

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/storage"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// storageView is the object store's line on the cluster page.
type storageView struct {
	storage.Status
	BackupAge string // empty: there is no backup
}

// storage is empty if the broker cannot tell, so that the rest of the page still shows.
func (q *request) storage(ctx context.Context) (v storageView) {
	if tenancy.Of(q.who.Name) != tenancy.Default {
		return v // each update of the page would add a refusal to the audit log
	}
	b, _ := q.broker.(api.Broker)
	v.Status, _ = ops.Invoke(ctx, b, storage.OpDescribeStorage, storage.Admin.DescribeStorage, struct{}{})
	if v.LastBackupMs != 0 {
		v.BackupAge = durationOf(max(time.Since(time.UnixMilli(v.LastBackupMs)), time.Second))
	}
	return v
}

// tiers adds up a topic's partitions. It returns nil for a topic that is not tiered.
func (q *request) tiers(ctx context.Context, topic string) *storage.Sizes {
	b, _ := q.broker.(api.Broker)
	d, err := ops.Invoke(ctx, b, storage.OpDescribeTopicStorage, storage.Admin.DescribeTopicStorage, topic)
	if err != nil || len(d.Partitions) == 0 {
		return nil
	}
	var total storage.Sizes
	for _, sizes := range d.Partitions {
		total.Add(sizes)
	}
	return &total
}
