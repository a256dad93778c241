package acl

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
)

// Fetch, ReceiveShared and DeleteOffsets go ahead with the partitions that the caller may read. Each of the others gets
// an error, and the call then does not wait.

// narrowed is the state of a call from which partitions were removed.
type narrowed[T any] struct {
	all      []T
	refusals []error // for each of all
}

func topicOf(tp api.TopicPartition) string { return tp.Topic }

// narrow removes the partitions that the caller may not read from a request, and reports whether there were any.
func narrow[T any](g guard, list *[]T, topic func(T) string) bool {
	if !slices.ContainsFunc(*list, func(p T) bool { return !g.may(api.OpRead, api.ResourceTopic, topic(p)) }) {
		return false
	}
	// The rules may change meanwhile, so one decision for each partition is kept.
	n := &narrowed[T]{*list, make([]error, len(*list))}
	*list, g.State().Value = nil, n
	for i, p := range n.all {
		if n.refusals[i] = g.topic(api.OpRead, topic(p)); n.refusals[i] == nil {
			*list = append(*list, p)
		}
	}
	if len(*list) == 0 {
		g.Answer()
	}
	return true
}

// merge puts the results of the allowed partitions and the refusals in the order of the request.
func merge[T, R any](n *narrowed[T], results []R, refused func(T, error) R) []R {
	out := make([]R, len(n.all))
	for i, err := range n.refusals {
		if err != nil {
			out[i] = refused(n.all[i], err)
		} else if len(results) > 0 {
			out[i], results = results[0], results[1:]
		}
	}
	return out
}

func (g guard) narrowFetch() {
	g.State().Value = g.rules() // while these stay in force, a second check is not needed
	req := g.Arg.(*api.FetchRequest)
	if narrow(g, &req.Partitions, func(p api.FetchPartition) string { return p.Topic }) {
		req.MaxWait = 0
	}
}

func (g guard) completeFetch() {
	results := g.Result.(*[]api.FetchResult)
	if n, ok := g.State().Value.(*narrowed[api.FetchPartition]); ok {
		g.Arg.(*api.FetchRequest).Partitions = n.all
		*results = merge(n, *results, func(p api.FetchPartition, err error) api.FetchResult {
			return api.FetchResult{TopicPartition: p.TopicPartition, Err: err}
		})
		if g.Err != nil {
			*results = nil
		}
	}
	if err := api.CheckSession(g.Context); err != nil {
		g.withdraw(err)
		return
	}
	if g.State().Value == g.rules() {
		return
	}
	for i, r := range *results {
		if r.Err != nil && api.CodeOf(r.Err) == api.CodeTopicNotAuthorized {
			continue
		}
		if refusal := g.topic(api.OpRead, r.Topic); refusal != nil {
			release(r)
			(*results)[i] = api.FetchResult{TopicPartition: r.TopicPartition, Err: refusal}
		}
	}
}

func (g guard) narrowShared() {
	if req := g.Arg.(*api.SharedRequest); narrow(g, &req.Partitions, topicOf) {
		req.Wait = 0
	}
}

func (g guard) completeShared() {
	out := g.Result.(*api.SharedMessages)
	for i, p := range out.Partitions {
		if len(p.Messages) == 0 {
			continue
		}
		if refusal := g.topic(api.OpRead, p.Topic); refusal != nil {
			g.returnShared(p)
			out.Partitions[i] = api.SharedPartition{TopicPartition: p.TopicPartition, Err: refusal}
		}
	}
	if n, ok := g.State().Value.(*narrowed[api.TopicPartition]); ok {
		g.Arg.(*api.SharedRequest).Partitions = n.all
		for i, err := range n.refusals {
			if err != nil {
				out.Partitions = append(out.Partitions, api.SharedPartition{TopicPartition: n.all[i], Err: err})
			}
		}
	}
}

// completeDeleteOffsets gives the result one entry for each partition, also if the call failed.
func (g guard) completeDeleteOffsets() {
	tps, errs := g.Arg2.(*[]api.TopicPartition), g.Result.(*[]error)
	n, ok := g.State().Value.(*narrowed[api.TopicPartition])
	if !ok {
		n = &narrowed[api.TopicPartition]{*tps, make([]error, len(*tps))}
	}
	*tps, *errs = n.all, merge(n, *errs, func(_ api.TopicPartition, err error) error { return err })
}

// withdraw fails a call that lost its permission while it waited, and gives back what the call has taken.
func (g guard) withdraw(err error) {
	switch r := g.Result.(type) {
	case *api.FetchResult:
		release(*r)
	case *[]api.FetchResult:
		for _, one := range *r {
			release(one)
		}
	case *api.SharedMessages:
		for _, p := range r.Partitions {
			g.returnShared(p)
		}
	case *[]api.Delivery:
		if req, ok := g.Arg.(*api.ReceiveRequest); ok { // browsing takes nothing
			api.ReturnMessages(g.Context, g.Rest(), req.QueueRef, *r)
		}
	}
	g.Fail(err)
}

func (g guard) returnShared(p api.SharedPartition) {
	q := api.QueueRef{Queue: p.Topic, Subscription: g.Arg.(*api.SharedRequest).Group}
	api.ReturnMessages(g.Context, g.Rest(), q, p.Messages)
}

func release(r api.FetchResult) {
	if r.Release != nil {
		r.Release()
	}
}
