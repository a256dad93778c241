package copier

import (
	"bytes"
	"context"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/internal/mq/topology"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/wire"
)

// Export implements module.Copier. It keeps nothing between the pages of an export.
func (c *Copier) Export(ctx context.Context, e module.Export) ([]byte, error) {
	req, err := parseRequest(e.Request)
	if err != nil {
		return nil, api.Errorf(api.CodeInvalidRequest, "the request for AMQP definitions: %w", err)
	}
	if len(req.probes) > 0 {
		return wire.PutList(nil, req.probes, func(b []byte, p probe) []byte {
			return wire.PutBool(b, answer(c.metadata(), e, p))
		}), nil
	}
	v, err := c.view(ctx)
	if err != nil {
		return nil, err
	}
	if err := v.checkDelayQueues(e); err != nil {
		return nil, err
	}
	whole := v.export(e, req.tenants)
	whole.version = sum(whole.encode())
	if whole.version == req.known {
		return page{version: whole.version}.encode(), nil
	}
	return whole.cut(req.after, c.pageBytes).encode(), nil
}

// checkDelayQueues refuses a promotion that would leave the delayed messages of mirrored queues behind.
func (v *view) checkDelayQueues(e module.Export) error {
	if !e.Final {
		return nil
	}
	topics := byName(e.Topics)
	needed := v.exchangesLeadingTo(func(t *metadata.Topic) bool { return topics[t.Name] != nil })
	for _, d := range v.definitions {
		if !needed[nameOf(d.Key)] || !topology.DelaysMessages(*d.Entry) {
			continue
		}
		t := v.state.Topic(mq.Name{VHost: d.VHost, Name: mq.DelayQueue}.Topic())
		if t != nil && !t.ReadOnly() && topics[t.Name] == nil {
			return api.Errorf(api.CodePolicyViolation,
				"topic %q can hold delayed messages for mirrored queues: mirror it too, or delete it", t.Name)
		}
	}
	return nil
}

// cut returns the page of a whole export that follows a key.
func (p page) cut(after registry.Key, pageBytes int) page {
	p.items = slices.DeleteFunc(p.items, func(it item) bool { return it.Compare(after) <= 0 })
	var encoded []byte
	for i, it := range p.items {
		if len(encoded) >= pageBytes {
			return page{version: p.version, items: p.items[:i], more: true}
		}
		encoded = putItem(encoded, it)
	}
	return p
}

func answer(s *metadata.State, e module.Export, p probe) bool {
	if isForeign(e, p.name.VHost) || p.name.Name != "" && !mayDescribe(e, p.name) {
		return false
	}
	t := s.Topic(p.name.Topic())
	return t == nil || t.ID != p.topicID
}

func isForeign(e module.Export, vhost string) bool {
	return e.Permissions != nil && e.Permissions.Foreign(vhost)
}

func mayDescribe(e module.Export, n mq.Name) bool {
	return e.May(api.OpDescribe, api.ResourceTopic, n.Topic())
}

// isVisible applies the ACLs of mq.OpDescribeTopology for a user who may describe the cluster.
func isVisible(e module.Export, d *definition) bool {
	if e.Permissions == nil {
		return true
	}
	if d.queue != nil && d.queue.Subscription != "" {
		return e.Permissions.MayDescribeQueue(api.QueueRef{Queue: d.queue.Topic, Subscription: d.queue.Subscription})
	}
	names := exchangesOf(d.Key)
	if d.queue != nil {
		names = append(names, d.queue.Name)
	}
	return !slices.ContainsFunc(names, func(n mq.Name) bool { return !mayDescribe(e, n) })
}

// export returns all that a target gets, without the version.
func (v *view) export(e module.Export, tenants []tenancy.Key) (whole page) {
	covered, topics := map[tenancy.Key]bool{}, byName(e.Topics)
	for _, k := range tenants {
		covered[k] = !isForeign(e, k.Qualify(mq.DefaultVHost))
	}
	mirrored := func(t *metadata.Topic) bool { return topics[t.Name] != nil }
	needed := v.exchangesLeadingTo(mirrored)
	following := func(name string) bool {
		link := v.state.Mirrors[name]
		return link != nil && link.SourceClusterID == e.TargetClusterID && link.Mode() == metadata.MirrorFollowing
	}
	echoes := v.recorded(func(link, source string) bool { return source == e.TargetClusterID && following(link) })
	tombstones := v.recorded(func(link, source string) bool { return source == e.TargetClusterID && !following(link) })
	for _, d := range v.definitions {
		delete(tombstones, d.digest)
		switch visible := isVisible(e, d); {
		case !covered[tenancy.Of(d.VHost)]:
		case d.topic != nil && !mirrored(d.topic):
			if visible && d.Kind == registry.Queue && !d.topic.ReadOnly() && !topology.IsPlaceholder(*d.Entry) {
				whole.unmirrored++
			}
		case visible:
			whole.items = append(whole.items, d.item(echoes[d.digest]))
		case d.topic != nil, d.Kind == registry.Exchange && needed[nameOf(d.Key)], needed[destinationOf(d.Key)]:
			whole.hiddenNeeded++
		default:
			whole.hiddenOthers++
		}
	}
	sorted := slices.SortedFunc(maps.Keys(tombstones), func(a, b digest) int { return bytes.Compare(a[:], b[:]) })
	whole.tombstones = sorted[:min(len(sorted), registry.MaxEntries)]
	return whole
}

func (d *definition) item(echo bool) item {
	it := item{Entry: d.portable, echo: echo}
	if d.Kind == registry.Queue {
		it.topicID = d.topic.ID
	}
	return it
}
