package groups

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
)

// opListOf is opList for the groups that read the topic of the request's only partition. It needs feature.Readers.
const opListOf operation = "list-of"

// ListGroupsOf lists the groups that have offsets in a topic, or members that subscribe to it. It fails rather than
// leave out the groups of a coordinator. It needs feature.Readers.
func (g *Groups) ListGroupsOf(ctx context.Context, topic string) ([]api.GroupSummary, error) {
	of := api.OffsetCommit{TopicPartition: api.TopicPartition{Topic: topic}}
	return g.listAll(ctx, adminRequest{Op: opListOf, Offsets: []api.OffsetCommit{of}})
}

func (g *Groups) listOfHere(ctx context.Context, tps []api.TopicPartition) (out adminReply, _ error) {
	if len(tps) != 1 {
		return out, api.Errorf(api.CodeInvalidRequest, "the request must name one topic")
	}
	for h, c := range g.cfg.Coordinators.All() {
		all, err := c.Groups.List(ctx)
		if err != nil {
			return adminReply{}, err
		}
		for _, summary := range all {
			d, err := c.Groups.Describe(ctx, summary.Group)
			if err != nil && api.CodeOf(err) != api.CodeUnknownGroup {
				return adminReply{}, err
			}
			if err == nil && Reads(&d, tps[0].Topic) {
				out.Groups = append(out.Groups, summary)
			}
		}
		out.Partitions = append(out.Partitions, h.TP.Partition)
	}
	return out, nil
}

// Reads reports whether a group has offsets in a topic, or members that subscribe to it.
func Reads(d *api.GroupDescription, topic string) bool {
	return MembersOf(d, topic) > 0 ||
		slices.ContainsFunc(d.Offsets, func(o api.GroupOffset) bool { return o.Topic == topic })
}

// MembersOf counts the members of a group that subscribe to a topic or are assigned some of its partitions.
func MembersOf(d *api.GroupDescription, topic string) (n int64) {
	for _, m := range d.Members {
		if slices.Contains(m.Topics, topic) ||
			slices.ContainsFunc(m.Assigned, func(tp api.TopicPartition) bool { return tp.Topic == topic }) {
			n++
		}
	}
	return n
}
