package fetcher

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/internal/mirror/source"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// metadataAge is how long copiers share the outcome of one metadata request.
const metadataAge = 100 * time.Millisecond

// link owns the connections to one source, and the goroutines of its copiers and pollers. cancel stops them.
type link struct {
	source    source.Config
	clusterID string
	// Only pollers use polls. Other fetches use lookups, so that they do not wait behind a long poll.
	polls, lookups *source.Client
	logger         hclog.Logger
	throttle       throttle
	contain        func(subject string, f func()) error
	ctx            context.Context
	cancel         context.CancelFunc
	wg             sync.WaitGroup

	metadata chan metadata // holds the last outcome, except while a copier uses or renews it

	mu      sync.Mutex
	copiers map[Partition]context.CancelFunc
	pollers map[int32]*poller
}

type metadata struct {
	at     time.Time
	asked  []string // sorted
	topics map[string]kmsg.MetadataResponseTopic
	err    error
}

// location is a source partition under one leader. Requests fail once the leader epoch has changed.
type location struct {
	topic                    string
	id                       [16]byte
	partition, leader, epoch int32
}

func newLink(ctx context.Context, cfg Config, spec Link) (_ *link, err error) {
	l := &link{source: spec.Source, logger: cfg.Logger.With("link", spec.Name), metadata: make(chan metadata, 1),
		copiers: map[Partition]context.CancelFunc{}, pollers: map[int32]*poller{}, contain: cfg.Contain}
	l.clusterID = spec.ClusterID
	l.metadata <- metadata{}
	if l.polls, err = source.New(spec.Source, cfg.Dial); err != nil {
		return nil, err
	}
	if l.lookups, err = source.New(spec.Source, cfg.Dial); err != nil {
		l.polls.Close()
		return nil, err
	}
	l.ctx, l.cancel = context.WithCancel(ctx)
	return l, nil
}

func (l *link) close() {
	l.cancel()
	l.polls.Close()
	l.lookups.Close()
	l.wg.Wait()
}

// assign starts and stops copiers.
func (l *link) assign(partitions map[Partition]*progress) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for p, cancel := range l.copiers {
		if partitions[p] == nil {
			cancel()
			delete(l.copiers, p)
		}
	}
	for p, progress := range partitions {
		if l.copiers[p] == nil {
			ctx, cancel := context.WithCancel(l.ctx)
			l.copiers[p] = cancel
			l.start(ctx, func() { (&copier{link: l, target: p, progress: progress}).run(ctx) })
		}
	}
}

func (l *link) pollerOf(broker int32) *poller {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.pollers[broker]
	if p == nil {
		p = &poller{link: l, broker: broker, news: make(chan struct{}, 1)}
		l.pollers[broker] = p
		l.start(l.ctx, p.run)
	}
	return p
}

func (l *link) sourceTopics() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	names := make([]string, 0, len(l.copiers))
	for p := range l.copiers {
		names = append(names, p.SourceTopic)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (l *link) describe(ctx context.Context, topic string) (kmsg.MetadataResponseTopic, error) {
	var m metadata
	select {
	case m = <-l.metadata:
		defer func() { l.metadata <- m }()
	case <-ctx.Done():
		return kmsg.MetadataResponseTopic{}, ctx.Err()
	}
	if _, asked := slices.BinarySearch(m.asked, topic); !asked || time.Since(m.at) > metadataAge {
		m = l.fetchMetadata()
	}
	if m.err != nil {
		return kmsg.MetadataResponseTopic{}, m.err
	}
	t, found := m.topics[topic]
	if !found {
		return t, kerr.UnknownTopicOrPartition
	}
	return t, kerr.ErrorForCode(t.ErrorCode)
}

func (l *link) fetchMetadata() metadata {
	m := metadata{asked: l.sourceTopics(), topics: map[string]kmsg.MetadataResponseTopic{}}
	resp, err := l.polls.Metadata(l.ctx, m.asked)
	if m.at, m.err = time.Now(), err; err != nil {
		return m
	}
	if id := resp.ClusterID; id != nil && l.clusterID != "" && *id != l.clusterID {
		m.err = stopf("the source's address belongs to another cluster: its ID was %q and is %.64q", l.clusterID, *id)
		return m
	}
	for _, t := range resp.Topics {
		if t.Topic != nil {
			m.topics[*t.Topic] = t
		}
	}
	return m
}

// locate finds the source's leader of a partition.
func (l *link) locate(ctx context.Context, p Partition) (location, error) {
	t, err := l.describe(ctx, p.SourceTopic)
	if err != nil {
		return location{}, fmt.Errorf("looking up the source topic: %w", err)
	}
	if none := [16]byte{}; p.SourceID != none && t.TopicID != none && t.TopicID != p.SourceID {
		return location{}, stopf("the source topic was deleted and recreated: its ID was %x and is %x", p.SourceID,
			t.TopicID)
	}
	for _, found := range t.Partitions {
		if found.Partition == p.Partition && found.Leader >= 0 {
			return location{p.SourceTopic, t.TopicID, p.Partition, found.Leader, found.LeaderEpoch}, nil
		}
	}
	return location{}, fmt.Errorf("partition %d has no leader at the source", p.Partition)
}

// start runs a copier or a poller, and restarts it after a panic: no response of a source may end the broker.
func (l *link) start(ctx context.Context, run func()) {
	l.wg.Go(func() {
		for l.contain("mirror fetcher", run) != nil {
			if !wake.Pause(ctx, retryMax) {
				return
			}
		}
	})
}
