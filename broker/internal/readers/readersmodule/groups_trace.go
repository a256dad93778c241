package readersmodule

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
)

// TraceMessage compares the offset with each group's committed offset. The broker does not know what members have
// fetched, so no message of a consumer group is reported as in flight.
func (s groupSource) TraceMessage(ctx context.Context, q module.MessageQuery) error {
	var g panics.Group
	g.SetLimit(callsAtOnce)
	for _, r := range q.Readers {
		if r.Kind != readers.ConsumerGroup { // the partitions have no state of this share group
			continue
		}
		g.Go(func() error {
			d, err := s.groups.DescribeGroup(ctx, r.Name)
			switch {
			case err == nil:
				describeCommit(r, &d, q)
			case api.CodeOf(err) == api.CodeUnknownGroup: // the error names the group, which the caller may not see
				r.Set(readers.Undetermined, "The group was deleted during the trace.")
			default:
				return err
			}
			return nil
		})
	}
	return g.Wait()
}

func describeCommit(r *module.Traced, d *api.GroupDescription, q module.MessageQuery) {
	tp := q.TopicPartition()
	at := slices.IndexFunc(d.Offsets, func(o api.GroupOffset) bool {
		return o.Topic == tp.Topic && o.Partition == tp.Partition && o.Offset >= 0
	})
	if at < 0 {
		r.Set(readers.Undetermined,
			"The group has committed no offset in this partition, and its members choose where they start.")
		return
	}
	committed := d.Offsets[at].Offset
	if committed > q.Offset {
		r.Set(readers.Done, fmt.Sprintf("The group has committed offset %d. The broker does not record whether a "+
			"member read the message, or whether the group started or was reset beyond it.", committed))
		return
	}
	member := slices.IndexFunc(d.Members, func(m api.GroupMember) bool { return slices.Contains(m.Assigned, tp) })
	if member < 0 {
		r.Set(readers.Waiting, fmt.Sprintf("The group has committed offset %d, and no member has the partition.",
			committed))
		return
	}
	host := strings.TrimPrefix(d.Members[member].ClientHost, "/") // Kafka's form of an address begins with a slash
	r.Holder = readers.Holder{Consumer: d.Members[member].ClientID, Address: host}
	r.Set(readers.Waiting, fmt.Sprintf("The group has committed offset %d. The member that has the partition may "+
		"have fetched the message already.", committed))
}
