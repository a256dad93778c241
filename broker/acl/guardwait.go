package acl

import (
	"cmp"
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
)

// Calls that wait for records, messages or a rebalance are checked twice: before the wait, and before they deliver.
// Meanwhile an ACL may have been removed, or the caller's user deleted.

// rechecked runs f between two checks. If the second check fails, undo, unless it is nil, gets the result of f.
func rechecked[T any](ctx context.Context, check func() error, f func() (T, error), undo func(T)) (T, error) {
	var none T
	if err := check(); err != nil {
		return none, err
	}
	result, err := f()
	if refusal := cmp.Or(api.CheckSession(ctx), check()); refusal != nil {
		if undo != nil {
			undo(result)
		}
		return none, refusal
	}
	return result, err
}

func release(r api.FetchResult) {
	if r.Release != nil {
		r.Release()
	}
}

func (g *guard) Fetch(ctx context.Context, req api.FetchRequest) ([]api.FetchResult, error) {
	before := g.rules()
	results, err := g.fetchAllowed(ctx, req)
	if revoked := api.CheckSession(ctx); revoked != nil {
		for _, r := range results {
			release(r)
		}
		return nil, revoked
	}
	if g.rules() == before {
		return results, err
	}
	for i, r := range results {
		if api.CodeOf(r.Err) == api.CodeTopicNotAuthorized {
			continue
		}
		if refusal := g.topic(api.OpRead, r.Topic); refusal != nil {
			release(r)
			results[i] = api.FetchResult{TopicPartition: r.TopicPartition, Err: refusal}
		}
	}
	return results, err
}

// fetchAllowed leaves out partitions that the caller may not read, and answers at once if there are any.
func (g *guard) fetchAllowed(ctx context.Context, req api.FetchRequest) ([]api.FetchResult, error) {
	refused := func(p api.FetchPartition) bool { return !g.may(api.OpRead, api.ResourceTopic, p.Topic) }
	if !slices.ContainsFunc(req.Partitions, refused) {
		return g.next.Fetch(ctx, req)
	}
	// The rules may change meanwhile, so they are asked once for each partition.
	all, errs := req.Partitions, make([]error, len(req.Partitions))
	req.Partitions, req.MaxWait = nil, 0
	for i, p := range all {
		if errs[i] = g.topic(api.OpRead, p.Topic); errs[i] == nil {
			req.Partitions = append(req.Partitions, p)
		}
	}
	var results []api.FetchResult
	if len(req.Partitions) > 0 {
		var err error
		if results, err = g.next.Fetch(ctx, req); err != nil {
			return nil, err
		}
	}
	out := make([]api.FetchResult, len(all))
	for i, p := range all {
		if errs[i] != nil {
			out[i] = api.FetchResult{TopicPartition: p.TopicPartition, Err: errs[i]}
		} else if len(results) > 0 {
			out[i], results = results[0], results[1:]
		}
	}
	return out, nil
}

func (g *guard) FetchAnywhere(ctx context.Context, req api.FetchAnywhereRequest) (api.FetchResult, error) {
	return rechecked(ctx, func() error { return g.topic(api.OpRead, req.Topic) },
		func() (api.FetchResult, error) { return g.next.FetchAnywhere(ctx, req) }, release)
}

func (g *guard) ReceiveMessages(ctx context.Context, req api.ReceiveRequest) ([]api.Delivery, error) {
	return rechecked(ctx, func() error { return g.subscriber(api.OpRead, req.QueueRef) },
		func() ([]api.Delivery, error) { return g.next.ReceiveMessages(ctx, req) },
		func(taken []api.Delivery) { api.ReturnMessages(ctx, g.next, req.QueueRef, taken) })
}

func (g *guard) BrowseMessages(ctx context.Context, req api.BrowseRequest) ([]api.Delivery, error) {
	return rechecked(ctx, func() error { return g.subscriber(api.OpRead, req.QueueRef) },
		func() ([]api.Delivery, error) { return g.next.BrowseMessages(ctx, req) }, nil)
}

func (g *guard) ReceiveShared(ctx context.Context, req api.SharedRequest) (api.SharedMessages, error) {
	giveBack := func(p api.SharedPartition) {
		api.ReturnMessages(ctx, g.next, api.QueueRef{Queue: p.Topic, Subscription: req.Group}, p.Messages)
	}
	out, err := rechecked(ctx, func() error { return g.group(api.OpRead, req.Group) },
		func() (api.SharedMessages, error) { return g.receiveAllowed(ctx, req) },
		func(taken api.SharedMessages) {
			for _, p := range taken.Partitions {
				giveBack(p)
			}
		})
	for i, p := range out.Partitions {
		if len(p.Messages) == 0 {
			continue
		}
		if refusal := g.topic(api.OpRead, p.Topic); refusal != nil {
			giveBack(p)
			out.Partitions[i] = api.SharedPartition{TopicPartition: p.TopicPartition, Err: refusal}
		}
	}
	return out, err
}

// receiveAllowed leaves out partitions that the caller may not read, and answers at once if there are any.
func (g *guard) receiveAllowed(ctx context.Context, req api.SharedRequest) (api.SharedMessages, error) {
	var refused []api.SharedPartition
	var allowed []api.TopicPartition
	for _, tp := range req.Partitions {
		if err := g.topic(api.OpRead, tp.Topic); err != nil {
			refused = append(refused, api.SharedPartition{TopicPartition: tp, Err: err})
		} else {
			allowed = append(allowed, tp)
		}
	}
	if len(refused) > 0 {
		req.Wait = 0
	}
	if len(allowed) == 0 && len(refused) > 0 {
		return api.SharedMessages{Partitions: refused}, nil
	}
	req.Partitions = allowed
	out, err := g.next.ReceiveShared(ctx, req)
	out.Partitions = append(out.Partitions, refused...)
	return out, err
}

// member checks that the caller may read with a group, and describe the topics that it subscribes to.
func (g *guard) member(group string, topics []string) error {
	err := g.group(api.OpRead, group)
	for i := 0; i < len(topics) && err == nil; i++ {
		err = g.topic(api.OpDescribe, topics[i])
	}
	return err
}

func (g *guard) JoinGroup(ctx context.Context, req api.JoinRequest) (api.JoinResult, error) {
	return rechecked(ctx, func() error { return g.member(req.Group, nil) },
		func() (api.JoinResult, error) { return g.next.JoinGroup(ctx, req) }, nil)
}

func (g *guard) SyncGroup(ctx context.Context, req api.SyncRequest) (api.SyncResult, error) {
	return rechecked(ctx, func() error { return g.member(req.Group, nil) },
		func() (api.SyncResult, error) { return g.next.SyncGroup(ctx, req) }, nil)
}

// JoinAndSync returns the partitions of the topics, so the caller must be allowed to describe these, as with KIP-848.
func (g *guard) JoinAndSync(ctx context.Context, req api.NativeJoinRequest) (api.NativeJoinResult, error) {
	return rechecked(ctx, func() error { return g.member(req.Group, req.Topics) },
		func() (api.NativeJoinResult, error) { return g.next.JoinAndSync(ctx, req) }, nil)
}

// ConsumerHeartbeat needs the permission to describe each topic that is named. A regular expression matches only topics
// that the caller may describe.
func (g *guard) ConsumerHeartbeat(ctx context.Context, req api.ConsumerHeartbeat) (api.ConsumerPlace, error) {
	req.Principal = g.who.Principal
	return rechecked(ctx, func() error { return g.member(req.Group, req.Topics) },
		func() (api.ConsumerPlace, error) { return g.next.ConsumerHeartbeat(ctx, req) }, nil)
}
