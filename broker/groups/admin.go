package groups

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/broker/group"
	"github.com/flotilla-log/flotilla/broker/route"
)

// operation is what brokers ask a coordinator's broker to do, mostly for an operator.
type operation string

const (
	opList     operation = "list" // all groups that this broker coordinates
	opDescribe operation = "describe"
	opDelete   operation = "delete"
	opSet      operation = "set-offsets"
	opForget   operation = "forget-offsets"
	opRemove   operation = "remove-member"

	opOffsets    operation = "offsets" // of the request's partitions
	opAllOffsets operation = "all-offsets"
)

type adminRequest struct {
	Op      operation
	Group   string
	Offsets []api.OffsetCommit
	Member  string // of opRemove
}

// partitions are those of the request's offsets; never nil.
func (r adminRequest) partitions() []api.TopicPartition {
	tps := make([]api.TopicPartition, len(r.Offsets))
	for i, o := range r.Offsets {
		tps[i] = o.TopicPartition
	}
	return tps
}

type adminReply struct {
	Groups      []api.GroupSummary
	Partitions  []int32 // the coordinator partitions that Groups is about
	Description api.GroupDescription
	Subscribed  []string  // topics of which opForget left the offsets alone
	Sessions    []session // of some members in Description
}

// onAdmin serves an operator's request here, for groups that this broker coordinates.
func (g *Groups) onAdmin(ctx context.Context, req adminRequest) (adminReply, error) {
	switch req.Op {
	case opList:
		return g.listHere(ctx)
	case opListOf:
		return g.listOfHere(ctx, req.partitions())
	case opCommit:
		return adminReply{}, g.commitHere(ctx, api.MemberRef{Group: req.Group, Generation: -1}, req.Offsets)
	case opLowest:
		return g.lowestHere(ctx, req.partitions())
	case opOffsets:
		return g.onOffsets(ctx, req.Group, req.partitions())
	case opAllOffsets:
		return g.onOffsets(ctx, req.Group, nil)
	}
	pair, err := g.cfg.Coordinators.Here(ctx, req.Group)
	if err != nil {
		return adminReply{}, err
	}
	switch c := pair.Groups; req.Op {
	case opDescribe:
		d, err := c.Describe(ctx, req.Group)
		g.followed.fill(&d)
		return adminReply{Description: d, Sessions: quietestSessions(c, &d)}, err
	case opRemove:
		return adminReply{}, c.LeaveGroup(ctx, api.MemberRef{Group: req.Group, MemberID: req.Member, Generation: -1})
	case opDelete:
		return adminReply{}, c.Delete(ctx, req.Group)
	case opSet:
		return adminReply{}, c.SetOffsets(ctx, req.Group, req.Offsets)
	case opForget:
		subscribed, err := c.Forget(ctx, req.Group, req.partitions())
		return adminReply{Subscribed: subscribed}, err
	}
	return adminReply{}, api.Errorf(api.CodeInvalidRequest, "broker %d does not know the group operation %q", g.route.ID,
		req.Op)
}

func (g *Groups) listHere(ctx context.Context) (adminReply, error) {
	var out adminReply
	for h, c := range g.cfg.Coordinators.All() {
		groups, err := c.Groups.List(ctx)
		if err != nil {
			return adminReply{}, err
		}
		out.Groups = append(out.Groups, groups...)
		out.Partitions = append(out.Partitions, h.TP.Partition)
	}
	return out, nil
}

// ListGroups implements api.GroupAdmin. It fails rather than leave out the groups of a coordinator that does not
// answer.
func (g *Groups) ListGroups(ctx context.Context) ([]api.GroupSummary, error) {
	return g.listAll(ctx, adminRequest{Op: opList})
}

// listAll joins the lists of all coordinators.
func (g *Groups) listAll(ctx context.Context, req adminRequest) ([]api.GroupSummary, error) {
	ask := func(ctx context.Context, leader raft.ServerAddress) (adminReply, error) {
		return methodAdmin.Call(ctx, g.route.Peers, leader, req)
	}
	replies, err := coordinators.AskAll(ctx, g.cfg.Coordinators, ask, func(r adminReply) []int32 { return r.Partitions })
	if err != nil {
		return nil, err
	}
	groups := map[string]api.GroupSummary{} // one that moves meanwhile may be in two lists
	for _, r := range replies {
		for _, s := range r.Groups {
			groups[s.Group] = s
		}
	}
	return slices.SortedFunc(maps.Values(groups), byName), nil
}

// ListGroupsHere implements api.GroupAdmin.
func (g *Groups) ListGroupsHere(ctx context.Context) ([]api.GroupSummary, error) {
	r, err := g.listHere(ctx)
	if err == nil {
		err = g.cfg.Coordinators.CheckAllServe(r.Partitions)
	}
	if err != nil {
		return nil, g.route.Error(err, nil)
	}
	slices.SortFunc(r.Groups, byName)
	return r.Groups, nil
}

func byName(x, y api.GroupSummary) int { return strings.Compare(x.Group, y.Group) }

// askCoordinator sends an operator's request to the group's coordinator, wherever it is, for as long as two calls
// may take.
func (g *Groups) askCoordinator(ctx context.Context, req adminRequest) (adminReply, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*g.route.CallTimeout)
	defer cancel()
	return g.callCoordinator(ctx, req)
}

// callCoordinator asks the coordinator of a group until it answers or ctx ends.
func (g *Groups) callCoordinator(ctx context.Context, req adminRequest) (reply adminReply, err error) {
	c := &route.LeaderCall{Idempotent: req.Op.idempotent(), AttemptTimeout: 2 * g.route.CallTimeout}
	ask := func(ctx context.Context, to raft.ServerAddress) (adminReply, error) {
		return methodAdmin.Call(ctx, g.route.Peers, to, req)
	}
	err = g.route.Repeat(ctx, c, func() (err error) {
		if c.Partition, err = g.cfg.Coordinators.Partition(ctx, req.Group); err == nil {
			reply, err = route.TryLeader(ctx, g.route, c, ask)
		}
		return err
	})
	if err != nil && unanswered(err) {
		err = &api.Error{Code: api.CodeCoordinatorNotAvailable, Cause: err,
			Message: fmt.Sprintf("the coordinator of group %q does not answer: %v", req.Group, err)}
	}
	return reply, err
}

// idempotent is false for an operator's changes. A second attempt could undo what members have done since the first.
func (op operation) idempotent() bool {
	return !slices.Contains([]operation{opDelete, opSet, opForget, opRemove}, op)
}

// unanswered reports whether an error comes from the way to the coordinator, and not from the coordinator.
func unanswered(err error) bool {
	switch api.CodeOf(err) {
	case api.CodeLeaderNotAvailable, api.CodeNotLeader, api.CodeInternal:
		return true
	}
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// DescribeGroup implements api.GroupAdmin.
func (g *Groups) DescribeGroup(ctx context.Context, groupID string) (api.GroupDescription, error) {
	r, err := g.askCoordinator(ctx, adminRequest{Op: opDescribe, Group: groupID})
	if err != nil {
		return api.GroupDescription{}, err
	}
	r.Description.Offsets = g.withUncommitted(r.Description.Offsets)
	g.fillLag(ctx, r.Description.Offsets)
	return r.Description, nil
}

// DeleteGroup implements api.GroupAdmin. The partitions forget a share group first: if that fails, it can be deleted
// again.
func (g *Groups) DeleteGroup(ctx context.Context, groupID string) error {
	r, err := g.askCoordinator(ctx, adminRequest{Op: opDescribe, Group: groupID})
	if err == nil && r.Description.Type == group.Share && len(r.Description.Members) == 0 {
		err = g.cfg.DropShareGroup(ctx, groupID)
	}
	if err != nil {
		return err
	}
	_, err = g.askCoordinator(ctx, adminRequest{Op: opDelete, Group: groupID})
	return err
}

// DeleteOffsets implements api.GroupAdmin. Who subscribes to what is checked where it is applied.
func (g *Groups) DeleteOffsets(ctx context.Context, groupID string, tps []api.TopicPartition) ([]error, error) {
	req := adminRequest{Op: opForget, Group: groupID}
	for _, tp := range tps {
		req.Offsets = append(req.Offsets, api.OffsetCommit{TopicPartition: tp, Offset: -1, LeaderEpoch: -1})
	}
	r, err := g.askCoordinator(ctx, req)
	if err != nil {
		return nil, err
	}
	errs := make([]error, len(tps))
	for i, tp := range tps {
		if slices.Contains(r.Subscribed, tp.Topic) {
			errs[i] = api.Errorf(api.CodeGroupSubscribedToTopic, "group %q has members that subscribe to topic %q", groupID,
				tp.Topic)
		}
	}
	return errs, nil
}
