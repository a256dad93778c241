package topics

import (
	"cmp"
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
)

// reassignBatch bounds the partitions in one command.
const reassignBatch = 500

// Reassign implements api.Reassignments. What does not depend on the order of commands is checked here, the rest where
// it is applied.
func (ts *Topics) Reassign(ctx context.Context, req api.ReassignRequest) []error {
	if _, err := ts.route.UpToDate(ctx); err != nil {
		return slices.Repeat([]error{err}, len(req.Partitions))
	}
	errs := make([]error, len(req.Partitions))
	var changes []metadata.TargetChange
	var places []int // in req.Partitions
	seen := map[api.TopicPartition]bool{}
	for i, p := range req.Partitions {
		if seen[p.TopicPartition] {
			errs[i] = api.Errorf(api.CodeInvalidRequest, "%s/%d appears more than once in the request", p.Topic, p.Partition)
			continue
		}
		seen[p.TopicPartition] = true
		var c metadata.TargetChange
		if c, errs[i] = ts.targetChange(p); errs[i] == nil {
			changes, places = append(changes, c), append(places, i)
		}
	}
	for from := 0; from < len(changes); from += reassignBatch {
		to := min(from+reassignBatch, len(changes))
		ts.proposeTargets(ctx, changes[from:to], places[from:to], req.KeepFactor, errs)
	}
	return errs
}

// targetChange checks what one partition is to become.
func (ts *Topics) targetChange(p api.ReassignPartition) (metadata.TargetChange, error) {
	s := ts.route.Metadata.Latest()
	found := s.Find(p.TopicPartition)
	if found == nil {
		return metadata.TargetChange{}, route.UnknownPartition(p.TopicPartition)
	}
	c := metadata.TargetChange{Group: found.Group, TP: p.TopicPartition}
	if p.Cancel {
		return c, nil
	}
	if len(p.Replicas) == 0 {
		return c, api.Errorf(api.CodeInvalidReplicaAssignment, "%s: the list of brokers is empty", found)
	}
	joining := without(p.Replicas, metadata.BrokerIDs(found.Voters))
	if err := ts.checkBrokers(found.String(), p.Replicas, joining); err != nil {
		return c, err
	}
	if err := metadata.CheckTogether(s.Topic(p.Topic).Settings, len(p.Replicas)); err != nil {
		return c, api.Errorf(api.CodeInvalidReplicaAssignment, "%s: %w", found, err)
	}
	c.Target = slices.Clone(p.Replicas)
	return c, nil
}

func (ts *Topics) proposeTargets(
	ctx context.Context, changes []metadata.TargetChange, places []int, keepFactor bool, errs []error,
) {
	res, err := ts.route.Metadata.Propose(ctx, &metadata.Reassign{Changes: changes, KeepFactor: keepFactor})
	if err != nil {
		for _, i := range places {
			errs[i] = ts.route.Error(err, nil)
		}
	}
	for _, f := range res.Failures {
		if f.Part >= 0 && f.Part < len(places) {
			errs[places[f.Part]] = f.Err()
		}
	}
}

// Reassignments implements api.Reassignments.
func (ts *Topics) Reassignments(ctx context.Context, tps []api.TopicPartition) ([]api.Reassignment, error) {
	if !ts.route.Sync(ctx) { // an empty list tells an operator that a broker may be stopped
		return nil, api.Errorf(api.CodeLeaderNotAvailable,
			"broker %d cannot currently determine which partitions are being moved: try again shortly", ts.route.ID)
	}
	s := ts.route.Metadata.Latest()
	var out []api.Reassignment
	if tps != nil {
		for _, tp := range tps {
			if p := s.Find(tp); p != nil && p.Reassignment != nil {
				out = append(out, describeReassignment(p))
			}
		}
		return out, nil
	}
	for p := range s.Unsettled() {
		if p.Reassignment != nil {
			out = append(out, describeReassignment(p))
		}
	}
	slices.SortFunc(out, func(a, b api.Reassignment) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return out, nil
}

func describeReassignment(p *metadata.Partition) api.Reassignment {
	r := api.Reassignment{TopicPartition: p.TP()}
	target, original := p.Reassignment.Target, p.Reassignment.Original
	r.Adding, r.Removing = without(target, original), without(original, target)
	r.Replicas = slices.Concat(target, r.Removing)
	return r
}

func without(list, gone []api.BrokerID) []api.BrokerID {
	var out []api.BrokerID
	for _, id := range list {
		if !slices.Contains(gone, id) {
			out = append(out, id)
		}
	}
	return out
}
