package broker

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/acl"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/mirror/items"
	"github.com/flotilla-log/flotilla/broker/internal/mirror/links"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/module/partitioncopy"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

type mirrorsAPI interface {
	mirror.Admin
	mirror.Peer
}

func (b *Broker) openMirrors(context.Context) error {
	ofCluster, ofTopics := items.New(items.Config{Route: b.route, SuperUsers: b.cfg.SuperUsers,
		CheckTenants: b.tenantEngine().CheckSecured})
	cfg := links.Config{Topics: b.topics, Groups: b.groups, Queues: b.queues, CheckACL: acl.Check,
		AlterGroup:       b.admin.AlterGroup,
		DescribeSettings: b.admin.DescribeSettings, Dial: b.cfg.Seams.MirrorDial, SyncEvery: 5 * time.Second,
		Schemas: operationsOf[links.SchemaFollower](b), Modules: b.modules, Cluster: ofCluster,
		Copiers: append([]module.Copier{ofTopics, partitioncopy.New(b.route, partitioncopy.Queues),
			partitioncopy.New(b.route, partitioncopy.Producers)}, b.modules.Copiers()...)}
	if b.cfg.Timing.FastGossip {
		cfg.SyncEvery = 300 * time.Millisecond
	}
	b.mirrors = links.New(b.route, cfg)
	b.mirrorsAPI = b.mirrors
	b.moduleOperations = ops.With(b.moduleOperations, b.mirrors)
	b.metrics.LookAtMirrors(b.mirrors.Local, b.mirrors.SyncFailing)
	b.closers = append(b.closers, b.mirrors.Close)
	b.runWhenReady("mirrors", b.mirrors.Run)
	return nil
}
