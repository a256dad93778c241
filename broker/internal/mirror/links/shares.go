package links

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/internal/mirror"
)

// copyShareGroup copies the start offsets of a share group, for a source that does not report its queue positions.
func (r *round) copyShareGroup(ctx context.Context, group string, views survey) error {
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	req.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}
	resp, err := req.RequestWith(ctx, r.src)
	if err != nil {
		if r.src.lacks(ctx, req.Key()) {
			return kerr.UnsupportedVersion
		}
		return err
	}
	var positions []mirror.QueuePosition
	for _, g := range resp.Groups {
		err = cmp.Or(err, kerr.ErrorForCode(g.ErrorCode))
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				tp := at(t.Topic, p.Partition)
				if _, mirrored := views[tp]; mirrored {
					err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
					positions = append(positions,
						mirror.QueuePosition{TopicPartition: tp, Subscription: group, Offset: p.StartOffset})
				}
			}
		}
	}
	if err != nil {
		return err
	}
	return r.copyPositions(ctx, views, positions, func(string) bool { return true })
}
