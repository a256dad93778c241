package readersmodule

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/group"
	"github.com/flotilla-log/flotilla/broker/groups"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/proto/record"
)

// groupSource is the module.ReaderSource of the group coordinators.
type groupSource struct{ groups *groups.Groups }

func (groupSource) ReaderKinds() []readers.Kind {
	return []readers.Kind{readers.ConsumerGroup, readers.ShareGroup}
}

// Readers lists the first groups by name. Of a share group it knows only the members.
func (s groupSource) Readers(ctx context.Context, q module.ReaderQuery) (list readers.List, _ error) {
	names, err := s.names(ctx, q)
	if err != nil {
		return list, err
	}
	list.Omitted = int64(max(len(names)-readers.ListMax, 0))
	found := make([]readers.Reader, min(len(names), readers.ListMax))
	g, ctx := panics.WithContext(ctx)
	g.SetLimit(callsAtOnce)
	for i := range found {
		g.Go(func() error {
			d, err := s.groups.DescribeGroup(ctx, names[i])
			if err == nil && groups.Reads(&d, q.Topic.Name) {
				found[i] = groupReader(&d, q)
			}
			if err != nil && api.CodeOf(err) == api.CodeUnknownGroup {
				return nil
			}
			return err
		})
	}
	err = g.Wait()
	list.Readers = slices.DeleteFunc(found, func(r readers.Reader) bool { return r.Kind == "" })
	return list, err
}

func (s groupSource) names(ctx context.Context, q module.ReaderQuery) (names []string, _ error) {
	if q.Name != "" {
		return storedNames(q), nil
	}
	summaries, err := s.groups.ListGroupsOf(ctx, q.Topic.Name)
	for _, summary := range summaries {
		names = append(names, summary.Group)
	}
	return names, err
}

// groupReader leaves the backlog unknown if the leader of a partition has not answered.
func groupReader(d *api.GroupDescription, q module.ReaderQuery) readers.Reader {
	r := readers.New(readers.ConsumerGroup, d.Group)
	if d.Type == group.Share {
		r = readers.New(readers.ShareGroup, d.Group)
	}
	r.Clients = groups.MembersOf(d, q.Topic.Name)
	if d.Type == group.Share {
		return r
	}
	r.Backlog, r.AgeMs, r.Positions = 0, 0, map[int32]record.Offset{}
	for _, o := range d.Offsets {
		if o.Topic != q.Topic.Name || int(o.Partition) >= len(q.Topic.Partitions) {
			continue
		}
		if o.Offset >= 0 {
			r.Positions[o.Partition] = o.Offset
		}
		if o.Lag < 0 || r.Backlog == readers.Unknown {
			r.Backlog = readers.Unknown
		} else {
			r.Backlog += o.Lag
		}
		r.AgeMs = older(r.AgeMs, o.LagTime.Milliseconds())
	}
	return r
}

var resetKinds = map[api.PositionKind]api.ResetKind{api.PositionEarliest: api.ResetEarliest,
	api.PositionLatest: api.ResetLatest, api.PositionTimestamp: api.ResetTimestamp}

// AlterReader changes a consumer group's offsets in one topic. Those in other topics stay.
func (s groupSource) AlterReader(ctx context.Context, c module.ReaderChange) error {
	switch {
	case c.Reader.Kind == readers.ShareGroup:
		return c.Refuse("its members have not fetched from the topic yet")
	case c.Action == readers.Pause, c.Action == readers.Resume:
		return c.Refuse("its members fetch by offset, which the broker cannot stop: call pause() or resume() on them")
	case c.Action == readers.Reset:
		_, err := s.groups.ResetOffsets(ctx, api.ResetOffsetsRequest{Group: c.Reader.Name, Topics: []string{c.Topic.Name},
			Kind: resetKinds[c.To.Kind], Value: c.To.Timestamp, DryRun: c.DryRun})
		return err
	case c.Reader.Clients > 0:
		return readers.RefuseConnected(c.Action, c.Reader)
	}
	var tps []api.TopicPartition
	for _, p := range c.Topic.Partitions {
		tps = append(tps, p.TP())
	}
	errs, err := s.groups.DeleteOffsets(ctx, c.Reader.Name, tps)
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
		return errs[i]
	}
	return err
}
