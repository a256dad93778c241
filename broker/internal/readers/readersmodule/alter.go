package readersmodule

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

// callsAtOnce bounds the concurrent calls of one request that has a call for each partition or group.
const callsAtOnce = 32

// AlterReader implements readers.Operations.
func (m *Service) AlterReader(ctx context.Context, req readers.AlterRequest) (out readers.Altered, _ error) {
	if err := checkRequest(&req); err != nil {
		return out, err
	}
	t, err := m.findTopic(ctx, req.Topic)
	if err != nil {
		return out, err
	}
	r, owner, err := m.find(ctx, t, req.Kind, req.Name)
	if err != nil {
		return out, err
	}
	change := module.ReaderChange{Topic: t, Reader: r, Action: req.Action, To: req.To, DryRun: req.DryRun}
	if !r.Kind.Supports(req.Action) { // the ACLs have not covered it, so the source may only give its reason
		change.DryRun = true
	} else if req.Action == readers.Reset {
		if change.Moves, err = m.planReset(ctx, t, &r, req.To); err != nil {
			return out, err
		}
	} else if req.DryRun { // the sources have a dry run only for a reset
		return out, nil
	}
	if err := owner.AlterReader(ctx, change); err != nil {
		return out, err
	}
	if !r.Kind.Supports(req.Action) {
		return out, change.Refuse("it does not support that")
	}
	return readers.Altered{Moves: change.Moves}, nil
}

func checkRequest(req *readers.AlterRequest) error {
	actions := []readers.Action{readers.Reset, readers.Pause, readers.Resume, readers.Delete}
	targets := []api.PositionKind{api.PositionEarliest, api.PositionLatest, api.PositionTimestamp}
	switch {
	case req.Kind.Family() == "":
		return readers.UnknownKind(req.Kind)
	case req.Name == "":
		return api.Errorf(api.CodeInvalidRequest, "the reader has no name")
	case !slices.Contains(actions, req.Action):
		return api.Errorf(api.CodeInvalidRequest, "the action must be reset, pause, resume or delete")
	case req.Action == readers.Reset && (!slices.Contains(targets, req.To.Kind) || req.To.Timestamp < 0):
		return api.Errorf(api.CodeInvalidRequest, "a reset goes to the earliest or latest message, or to a time from 1970 on")
	}
	return nil
}

// find returns the reader with exactly this kind and stored name, to which the ACLs were applied. It fails if any
// source of the family does, because that source may know of connected clients.
func (m *Service) find(
	ctx context.Context, t *metadata.Topic, kind readers.Kind, name string,
) (readers.Reader, module.ReaderSource, error) {
	var found joined
	if !t.Internal {
		found = m.ask(ctx, m.sourcesOf(kind), module.ReaderQuery{Topic: t, Name: name})
	}
	for _, u := range found.Unavailable {
		if hasFamily(u.Kinds, kind) {
			return readers.Reader{}, nil, u.Err
		}
	}
	for _, r := range found.Readers {
		if r.Kind == kind && r.Name == name {
			return r, found.owners[identity{kind.Family(), name}], nil
		}
	}
	return readers.Reader{}, nil, api.Errorf(api.CodeUnknownGroup, "topic %q has no %s %.300q", t.Name, kind.Title(), name)
}

// planReset returns the move of each partition, in order.
func (m *Service) planReset(
	ctx context.Context, t *metadata.Topic, r *readers.Reader, to api.Position,
) ([]readers.Move, error) {
	moves := make([]readers.Move, len(t.Partitions))
	g, ctx := panics.WithContext(ctx)
	g.SetLimit(callsAtOnce)
	for i, p := range t.Partitions {
		moves[i] = readers.Move{Partition: p.Partition, From: readers.Unknown}
		if from, known := r.Positions[p.Partition]; known {
			moves[i].From = from
		}
		g.Go(func() (err error) {
			moves[i].To, err = m.offsetAt(ctx, p.TP(), to)
			return err
		})
	}
	return moves, g.Wait()
}

// offsetAt returns the end of the partition for a time after its last record.
func (m *Service) offsetAt(ctx context.Context, tp api.TopicPartition, at api.Position) (record.Offset, error) {
	at.Isolation = record.ReadCommitted
	found, err := m.host.Records.ListOffsetAnywhere(ctx, tp, at)
	if err == nil && found.Offset < 0 {
		at.Kind = api.PositionLatest
		found, err = m.host.Records.ListOffsetAnywhere(ctx, tp, at)
	}
	return found.Offset, err
}

// CheckOffsetsReset implements groups.Config.CheckReset. It refuses the name of a subscription, whose position a
// consumer group's offsets would not change. It also works below feature.Readers.
func (m *Service) CheckOffsetsReset(ctx context.Context, name string, topics []string) error {
	s := m.route.Metadata.Latest()
	if len(topics) == 0 {
		topics = []string{s.SubscribedTopic(s.Group(name)[api.SubscriptionTopic])}
	}
	for _, topic := range topics {
		t := s.Topic(topic)
		if t == nil || t.Internal || s.Level < feature.Queues {
			continue
		}
		kind, err := m.subscriptionNamed(ctx, s, t, name)
		if err != nil {
			return err
		}
		if kind != "" {
			return api.Errorf(api.CodePolicyViolation, "%q is a %s of topic %q, and not a consumer group: "+
				"use 'flotilla topic reset-reader %s %s'", name, kind.Title(), topic, tenancy.Local(topic), tenancy.Local(name))
		}
	}
	return nil
}

// subscriptionNamed returns the kind of a topic's subscription, or "" if there is none with the name.
func (m *Service) subscriptionNamed(
	ctx context.Context, s *metadata.State, t *metadata.Topic, name string,
) (readers.Kind, error) {
	exists, err := hasSubscription(ctx, m.host.Queues, t, name)
	if exists {
		return subscriptionKind(s, t, name), nil
	}
	if err != nil || s.Level < feature.Pulsar {
		return "", err
	}
	found := m.ask(ctx, m.sourcesOf(readers.PulsarSubscription), module.ReaderQuery{Topic: t, Name: name, Brief: true})
	if len(found.Unavailable) > 0 {
		return "", found.Unavailable[0].Err
	}
	if found.owners[identity{readers.PulsarSubscription, name}] != nil {
		return readers.PulsarSubscription, nil
	}
	return "", nil
}
