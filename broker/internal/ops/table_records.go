package ops

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Records.
var (
	Append = declare(&Op{Name: "Append", Resource: topic, Permission: write, Authorize: authorizeAppend,
		Tenant: InArg, Quota: ProduceBytes, Span: "append"})
	AppendAsync = declare(&Op{Name: "AppendAsync", Resource: topic, Permission: write, Authorize: authorizeAppend,
		Tenant: InArg, Quota: ProduceBytes, Span: "append", CountAs: "Append"})
	AppendAnywhere = declare(&Op{Name: "AppendAnywhere", Resource: topic, Permission: write, Authorize: authorizeAppend,
		Tenant: InArg, Quota: ProduceBytes})

	Fetch = declare(&Op{Name: "Fetch", Resource: topic, Permission: read, Check: Twice,
		Authorize: func(Guard) error { return nil }, // Narrow and Hide check each partition
		Narrow:    narrowFetch, Hide: completeFetch, GiveBack: releaseFetched,
		Tenant: InArg | InResult, Quota: FetchBytes, Span: "fetch"})
	FetchAnywhere = declare(&Op{Name: "FetchAnywhere", Resource: topic, Permission: read, Check: Twice,
		GiveBack: func(g Guard) { release(*g.Result.(*api.FetchResult)) },
		Tenant:   InArg | InResult, Quota: FetchBytes})

	ListOffset         = declare(&Op{Name: "ListOffset", Resource: topic, Permission: describe, Tenant: InArg})
	ListOffsetAnywhere = declare(&Op{Name: "ListOffsetAnywhere", Resource: topic, Permission: describe, Tenant: InArg})
	Producers          = declare(&Op{Name: "Producers", Resource: topic, Permission: read, Tenant: InArg})

	InitProducer = declare(&Op{Name: "InitProducer", Resource: cluster, Permission: api.OpIdempotentWrite,
		Authorize: authorizeProducer, Tenant: NoNames})
	DeleteRecords = declare(&Op{Name: "DeleteRecords", Resource: topic, Permission: remove, Tenant: InArg,
		Audited: true, Audit: func(c *Call) Event {
			return Event{On: OnPartitions(*c.Arg.(*api.TopicPartition)),
				Details: Details{"before": *c.Arg2.(*record.Offset)}}
		}})
)

func authorizeAppend(g Guard) error {
	req := g.Arg.(*api.AppendRequest)
	if req.TransactionalID != "" {
		if err := g.Check(write, txnID, req.TransactionalID); err != nil {
			return err
		}
	}
	return g.Topic(write, req.Topic)
}

// authorizeProducer also accepts the permission to write to any topic (KIP-679).
func authorizeProducer(g Guard) error {
	if g.MayOnCluster(g.Op.Permission) || g.Rules().AllowsSome(g.Who, write, topic) {
		return nil
	}
	g.Refused(*g.Who, g.Op.Permission, cluster, api.ClusterName)
	return api.Errorf(api.CodeClusterNotAuthorized, "%s may not write to any topic", g.Who.Principal)
}

func narrowFetch(g Guard) {
	g.State().Value = g.Rules() // while these stay in force, a second check is not needed
	req := g.Arg.(*api.FetchRequest)
	refusedSome := narrow(g, &req.Partitions, func(p api.FetchPartition) string { return p.Topic })
	if refusedSome {
		req.MaxWait = 0
	}
}

// completeFetch adds the partitions that narrowFetch refused, and refuses those that lost their permission meanwhile.
func completeFetch(g Guard) {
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
	if g.State().Value == g.Rules() {
		return
	}
	for i, r := range *results {
		if r.Err != nil && api.CodeOf(r.Err) == api.CodeTopicNotAuthorized {
			continue
		}
		if refusal := g.Topic(read, r.Topic); refusal != nil {
			release(r)
			(*results)[i] = api.FetchResult{TopicPartition: r.TopicPartition, Err: refusal}
		}
	}
}

func releaseFetched(g Guard) {
	for _, r := range *g.Result.(*[]api.FetchResult) {
		release(r)
	}
}

func release(r api.FetchResult) {
	if r.Release != nil {
		r.Release()
	}
}
