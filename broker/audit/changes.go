package audit

import (
	"context"
	"fmt"
	"maps"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Watch logs the administrative changes that callers make or try to make. Changes for which they lack the permission
// are logged by Refused. A request with an empty list is not logged: it has no errors that would tell of a refusal.
func (l *Log) Watch(access api.Access) api.Access {
	if l == nil {
		return access
	}
	return func(c api.Caller) api.Broker { return &watched{Broker: access(c), log: l, who: c} }
}

// Refused logs that a caller lacks the permission for something.
func (l *Log) Refused(who api.Caller, op api.Operation, t api.ResourceType, name string) {
	if l == nil {
		return
	}
	e := by(Refusal, who)
	e.Action, e.Outcome, e.On = op.String(), "REFUSED", on(t.String(), name)
	l.add(e)
}

// watched is a broker that logs changes. The methods that it does not override change nothing that an administrator is
// responsible for. TestEveryChangeIsToldOf lists them.
type watched struct {
	api.Broker
	log *Log
	who api.Caller
}

// details are what was asked for, by name.
type details map[string]any

func on(kind string, names ...string) []string {
	out := make([]string, min(len(names), onMax))
	for i := range out {
		out[i] = kind + " " + clip(names[i])
	}
	return out
}

func onPartitions(tps []api.TopicPartition) []string {
	names := make([]string, len(tps))
	for i, tp := range tps {
		names[i] = fmt.Sprintf("%s/%d", tp.Topic, tp.Partition)
	}
	return on("partition", names...)
}

func onBroker(id api.BrokerID) []string { return on("broker", fmt.Sprint(id)) }

func isRefusal(err error) bool {
	switch api.CodeOf(err) {
	case api.CodeTopicNotAuthorized, api.CodeGroupNotAuthorized, api.CodeClusterNotAuthorized,
		api.CodeTransactionalIDNotAuthorized:
		return true
	}
	return false
}

// did logs a change, and returns its error.
func (w *watched) did(action string, on []string, d details, err error) error {
	if isRefusal(err) {
		return err
	}
	e := by(Change, w.who)
	e.Action, e.Outcome, e.On, e.Details = action, outcome(err), on, d
	w.log.add(e)
	return err
}

func (w *watched) DeleteRecords(
	ctx context.Context, tp api.TopicPartition, before record.Offset,
) (record.Offset, error) {
	start, err := w.Broker.DeleteRecords(ctx, tp, before)
	return start, w.did("DeleteRecords", onPartitions([]api.TopicPartition{tp}), details{"before": before}, err)
}

func (w *watched) PurgeQueue(ctx context.Context, q api.QueueRef) error {
	return w.did("PurgeQueue", onQueue(q), nil, w.Broker.PurgeQueue(ctx, q))
}

func (w *watched) DropSubscription(ctx context.Context, q api.QueueRef) error {
	return w.did("DropSubscription", onQueue(q), nil, w.Broker.DropSubscription(ctx, q))
}

func (w *watched) SeekQueue(ctx context.Context, q api.QueueRef, to api.QueuePosition) error {
	d := details{"position": to.Kind, "timestamp": to.Timestamp}
	if to.Like != "" {
		d = details{"like": to.Like}
	}
	return w.did("SeekQueue", onQueue(q), d, w.Broker.SeekQueue(ctx, q, to))
}

func (w *watched) SeekShareGroup(ctx context.Context, group string, to api.SharePosition) error {
	on := append(on("group", group), onPartitions([]api.TopicPartition{to.TopicPartition})...)
	return w.did("SeekShareGroup", on, details{"offset": to.Offset}, w.Broker.SeekShareGroup(ctx, group, to))
}

func onQueue(q api.QueueRef) []string {
	if q.Subscription == "" {
		return on("topic", q.Queue)
	}
	return append(on("topic", q.Queue), on("subscription", q.Subscription)...)
}

func (w *watched) CreateTopic(ctx context.Context, req api.CreateTopicRequest) (api.TopicDescription, error) {
	d, err := w.Broker.CreateTopic(ctx, req)
	return d, w.did("CreateTopic", on("topic", req.Name), details{
		"partitions": len(d.Partitions), "replication_factor": d.ReplicationFactor, "set": req.Settings,
		"validate_only": req.ValidateOnly,
	}, err)
}

func (w *watched) DeleteTopic(ctx context.Context, req api.DeleteTopicRequest) error {
	return w.did("DeleteTopic", on("topic", req.Name), nil, w.Broker.DeleteTopic(ctx, req))
}

func (w *watched) AlterTopic(ctx context.Context, req api.AlterTopicRequest) (api.TopicDescription, error) {
	d, err := w.Broker.AlterTopic(ctx, req)
	return d, w.did("AlterTopic", on("topic", req.Name),
		details{"set": req.Set, "unset": req.Unset, "validate_only": req.ValidateOnly}, err)
}

func (w *watched) CreatePartitions(ctx context.Context, req api.CreatePartitionsRequest) (api.TopicDescription, error) {
	d, err := w.Broker.CreatePartitions(ctx, req)
	return d, w.did("CreatePartitions", on("topic", req.Name),
		details{"total": req.Total, "validate_only": req.ValidateOnly}, err)
}

func (w *watched) DeleteGroup(ctx context.Context, group string) error {
	return w.did("DeleteGroup", on("group", group), nil, w.Broker.DeleteGroup(ctx, group))
}

func (w *watched) AlterGroup(ctx context.Context, req api.AlterGroupRequest) error {
	set := req.Set
	if endpoint := set[api.PushEndpoint]; endpoint != "" {
		set = maps.Clone(set)
		set[api.PushEndpoint] = api.EndpointShown(endpoint)
	}
	return w.did("AlterGroup", on("group", req.Group),
		details{"set": set, "unset": req.Unset, "replace": req.Replace, "validate_only": req.ValidateOnly},
		w.Broker.AlterGroup(ctx, req))
}

func (w *watched) ResetOffsets(ctx context.Context, req api.ResetOffsetsRequest) ([]api.OffsetReset, error) {
	res, err := w.Broker.ResetOffsets(ctx, req)
	return res, w.did("ResetOffsets", on("group", req.Group),
		details{"partitions": len(res), "dry_run": req.DryRun}, err)
}

// DeleteOffsets logs the partitions that were not refused.
func (w *watched) DeleteOffsets(ctx context.Context, group string, tps []api.TopicPartition) ([]error, error) {
	errs, err := w.Broker.DeleteOffsets(ctx, group, tps)
	var tried []api.TopicPartition
	first := err
	for i, tp := range tps {
		if i < len(errs) && isRefusal(errs[i]) {
			continue
		}
		if tried = append(tried, tp); first == nil && i < len(errs) {
			first = errs[i]
		}
	}
	if len(tried) > 0 {
		_ = w.did("DeleteOffsets", append(on("group", group), onPartitions(tried)...), nil, first)
	}
	return errs, err
}

// firstOf is the error of the first part of a request that has one.
func firstOf(errs []error) (err error) {
	for i := 0; i < len(errs) && err == nil; i++ {
		err = errs[i]
	}
	return err
}

func (w *watched) ElectLeaders(ctx context.Context, req api.ElectRequest) []api.ElectResult {
	results := w.Broker.ElectLeaders(ctx, req)
	if req.Partitions != nil && len(req.Partitions) == 0 {
		return results
	}
	var err error
	for i := 0; i < len(results) && err == nil; i++ {
		err = results[i].Err
	}
	_ = w.did("ElectLeaders", onPartitions(req.Partitions), nil, err)
	return results
}

func (w *watched) Reassign(ctx context.Context, req api.ReassignRequest) []error {
	errs := w.Broker.Reassign(ctx, req)
	if len(req.Partitions) == 0 {
		return errs
	}
	tps := make([]api.TopicPartition, len(req.Partitions))
	for i, p := range req.Partitions {
		tps[i] = p.TopicPartition
	}
	_ = w.did("Reassign", onPartitions(tps), details{"partitions": len(tps)}, firstOf(errs))
	return errs
}

func (w *watched) AlterBroker(ctx context.Context, req api.AlterBrokerRequest) error {
	where := onBroker(req.Broker)
	if req.Broker == api.NoBroker {
		where = []string{"all brokers"}
	}
	return w.did("AlterBroker", where,
		details{"set": req.Set, "unset": req.Unset, "replace": req.Replace, "validate_only": req.ValidateOnly},
		w.Broker.AlterBroker(ctx, req))
}

func (w *watched) Decommission(ctx context.Context, id api.BrokerID, dryRun bool) (int, error) {
	n, err := w.Broker.Decommission(ctx, id, dryRun)
	return n, w.did("Decommission", onBroker(id), details{"replicas": n, "dry_run": dryRun}, err)
}

func (w *watched) Recommission(ctx context.Context, id api.BrokerID) error {
	return w.did("Recommission", onBroker(id), nil, w.Broker.Recommission(ctx, id))
}

func (w *watched) Rebalance(ctx context.Context, dryRun bool) (api.RebalancePlan, error) {
	plan, err := w.Broker.Rebalance(ctx, dryRun)
	return plan, w.did("Rebalance", nil, details{"moves": len(plan.Moves), "dry_run": dryRun}, err)
}

func (w *watched) AbortTransaction(ctx context.Context, id string) error {
	return w.did("AbortTransaction", on("transactional-id", id), nil, w.Broker.AbortTransaction(ctx, id))
}

func (w *watched) WriteMarker(ctx context.Context, tp api.TopicPartition, m api.TransactionMarker) error {
	return w.did("WriteMarker", onPartitions([]api.TopicPartition{tp}), nil, w.Broker.WriteMarker(ctx, tp, m))
}

// AlterUser logs for which mechanisms there are new credentials, and nothing that is in them.
func (w *watched) AlterUser(ctx context.Context, req api.AlterUserRequest) error {
	set := make([]api.Mechanism, len(req.Set))
	for i := range req.Set {
		set[i] = req.Set[i].Mechanism
	}
	return w.did("AlterUser", on("user", req.Name), details{"set": set, "removed": req.Remove},
		w.Broker.AlterUser(ctx, req))
}

func (w *watched) CreateACLs(ctx context.Context, acls []api.ACL) []error {
	errs := w.Broker.CreateACLs(ctx, acls)
	if len(acls) > 0 {
		_ = w.did("CreateACLs", nil, details{"acls": readable(acls)}, firstOf(errs))
	}
	return errs
}

func (w *watched) DeleteACLs(ctx context.Context, filters []api.ACLFilter) ([][]api.ACL, error) {
	deleted, err := w.Broker.DeleteACLs(ctx, filters)
	var all []api.ACL
	for _, some := range deleted {
		all = append(all, some...)
	}
	return deleted, w.did("DeleteACLs", nil, details{"acls": readable(all)}, err)
}

// readable writes entries as people say them: allow User:alice read topic orders from *.
func readable(acls []api.ACL) []string {
	out := make([]string, len(acls))
	for i, a := range acls {
		may, name := "allow", a.Name
		if a.Permission == api.Deny {
			may = "deny"
		}
		if a.Pattern == api.PatternPrefixed {
			name += "..."
		}
		out[i] = fmt.Sprintf("%s %s %s %s %s from %s", may, a.Principal, a.Operation, a.Type, name, a.Host)
	}
	return out
}

func (w *watched) AlterQuotas(ctx context.Context, changes []api.QuotaChange, validateOnly bool) []error {
	errs := w.Broker.AlterQuotas(ctx, changes, validateOnly)
	if len(changes) > 0 {
		_ = w.did("AlterQuotas", nil, details{"changes": changes, "validate_only": validateOnly}, firstOf(errs))
	}
	return errs
}
