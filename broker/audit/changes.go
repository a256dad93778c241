package audit

import (
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/storage"
	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Watch logs the administrative changes that callers make or try to make. Changes for which they lack the permission
// are logged by Refused. A request with an empty list is not logged: it has no errors that would tell of a refusal.
func (l *Log) Watch(access api.Access) api.Access { return ops.Chain(access, l.Interceptor()) }

// Interceptor is Watch as one link of the broker's chain. It is nil if l is.
func (l *Log) Interceptor() ops.Interceptor {
	if l == nil {
		return nil
	}
	return watcher{l}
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

type watcher struct{ log *Log }

func (watcher) Before(c *ops.Call) error {
	if c.Op.Audited {
		watchRoutine(c)
	}
	return nil
}

func (w watcher) After(c *ops.Call) {
	if c.Op == ops.ConnectMQTT || c.Op == ops.DeleteMQTTSessions {
		w.afterMQTT(c)
		return
	}
	if !c.Op.Audited || isEmpty(c) || isRoutine(c) {
		return
	}
	resources, err := resourcesOf(c), c.FirstError()
	if c.Op == ops.DeleteOffsets {
		var tried []api.TopicPartition
		if tried, err = offsetsTried(c); len(tried) == 0 {
			return
		}
		resources = append(resources, onPartitions(tried)...)
	}
	if !isRefusal(err) {
		e := by(Change, *c.Caller())
		e.Action, e.Outcome, e.On, e.Details = c.Op.Name, outcome(err), resources, detailsOf(c)
		if on, details := messagingChange(c); on != nil {
			e.On, e.Details = on, details
		}
		w.log.add(e)
	}
}

func isEmpty(c *ops.Call) bool {
	switch a := c.Arg.(type) {
	case *api.ElectRequest:
		return a.Partitions != nil && len(a.Partitions) == 0
	case *api.ReassignRequest:
		return len(a.Partitions) == 0
	case *[]api.ACL:
		return len(*a) == 0
	case *[]api.QuotaChange:
		return len(*a) == 0
	}
	return false
}

// offsetsTried returns the partitions of DeleteOffsets that were not refused, and the first error.
func offsetsTried(c *ops.Call) (tried []api.TopicPartition, first error) {
	errs, first := *c.Result.(*[]error), c.Err
	for i, tp := range *c.Arg2.(*[]api.TopicPartition) {
		if i < len(errs) && isRefusal(errs[i]) {
			continue
		}
		if tried = append(tried, tp); first == nil && i < len(errs) {
			first = errs[i]
		}
	}
	return tried, first
}

// resourcesOf names what a call changes. Usually that is its target.
func resourcesOf(c *ops.Call) (resources []string) {
	switch a := c.Arg.(type) {
	case *api.TopicPartition:
		return onPartitions([]api.TopicPartition{*a})
	case *api.ElectRequest:
		return onPartitions(a.Partitions)
	case *api.ReassignRequest:
		tps := make([]api.TopicPartition, len(a.Partitions))
		for i, p := range a.Partitions {
			tps[i] = p.TopicPartition
		}
		return onPartitions(tps)
	case *api.QueueRef:
		return onQueue(*a)
	case *pulsar.AlterRequest:
		return append(onPartitions([]api.TopicPartition{a.TopicPartition}), on("subscription", a.Subscription)...)
	case *mirror.CreateRequest:
		return on("mirror", a.Name)
	case *mirror.PromoteRequest:
		return on("mirror", a.Name)
	case *mirror.Ref:
		return on("mirror", a.Name)
	case *storage.CreateRequest:
		if c.Err == nil {
			return on("backup", c.Result.(*storage.Backup).ID)
		}
	case *storage.BackupID:
		return on("backup", string(*a))
	case *storage.RestoreRequest:
		return append(on("backup", a.Backup), on("topic", a.Topic, a.NewTopic)...)
	case *storage.ResumeRequest:
		if a.Topic != "" {
			return on("topic", a.Topic)
		}
	case *schemas.AlterConfigRequest:
		if a.Subject == "" {
			return []string{"all subjects"}
		}
	case *api.BrokerID:
		return onBroker(*a)
	case *api.AlterBrokerRequest:
		if a.Broker == api.NoBroker {
			return []string{"all brokers"}
		}
		return onBroker(a.Broker)
	case *api.AlterUserRequest:
		return on("user", a.Name)
	case *tenancy.CreateRequest, *tenancy.AlterRequest, *tenancy.DeleteRequest:
		name, _ := c.Target()
		return on("tenant", name)
	}
	if name, ok := c.Target(); ok {
		resources = on(c.Op.Resource.String(), name)
	}
	if to, ok := c.Arg2.(*api.SharePosition); ok {
		resources = append(resources, onPartitions([]api.TopicPartition{to.TopicPartition})...)
	}
	return resources
}

// details are what was asked for, by name. They must hold no secret.
type details map[string]any

func detailsOf(c *ops.Call) details {
	switch c.Op {
	case ops.DeleteRecords:
		return details{"before": *c.Arg2.(*record.Offset)}
	case ops.SeekQueue:
		to := c.Arg2.(*api.QueuePosition)
		if to.Like != "" {
			return details{"like": to.Like}
		}
		return details{"position": to.Kind, "timestamp": to.Timestamp}
	case ops.AlterPulsarSubscription:
		req := c.Arg.(*pulsar.AlterRequest)
		return details{"action": req.Action, "position": req.To, "count": req.Count, "force": req.Force}
	case ops.SeekShareGroup:
		return details{"offset": c.Arg2.(*api.SharePosition).Offset}
	case ops.Decommission:
		return details{"replicas": *c.Result.(*int), "dry_run": *c.Arg2.(*bool)}
	case ops.Rebalance:
		return details{"moves": len(c.Result.(*api.RebalancePlan).Moves), "dry_run": *c.Arg.(*bool)}
	case ops.DeleteACLs:
		return details{"acls": readable(slices.Concat(*c.Result.(*[][]api.ACL)...))}
	}
	return detailsOfRequest(c)
}

func detailsOfRequest(c *ops.Call) details {
	switch req := c.Arg.(type) {
	case *api.CreateTopicRequest:
		d := c.Result.(*api.TopicDescription)
		return details{"partitions": len(d.Partitions), "replication_factor": d.ReplicationFactor, "set": req.Settings,
			"validate_only": req.ValidateOnly}.withObjects(req.Objects)
	case *api.AlterTopicRequest:
		return details{"set": req.Set, "unset": req.Unset,
			"validate_only": req.ValidateOnly}.withObjects(req.Objects)
	case *shard.AlterRequest:
		return details{"action": req.Action, "shard": req.Shard, "adjacent": req.Adjacent, "at": req.At.String(),
			"count": req.Count, "on_demand": req.OnDemand}
	case *api.CreatePartitionsRequest:
		return details{"total": req.Total, "validate_only": req.ValidateOnly}
	case *api.AlterGroupRequest:
		return details{"set": catalog.Redacted(req.Set), "unset": req.Unset, "replace": req.Replace,
			"validate_only": req.ValidateOnly}.withObjects(req.Objects)
	case *api.ResetOffsetsRequest:
		return details{"partitions": len(*c.Result.(*[]api.OffsetReset)), "dry_run": req.DryRun}
	case *api.ReassignRequest:
		return details{"partitions": len(req.Partitions)}
	case *api.AlterBrokerRequest:
		return details{"set": req.Set, "unset": req.Unset, "replace": req.Replace,
			"validate_only": req.ValidateOnly}.withObjects(req.Objects)
	case *api.AlterUserRequest:
		set := make([]api.Mechanism, len(req.Set))
		for i := range req.Set {
			set[i] = req.Set[i].Mechanism
		}
		return details{"set": set, "removed": req.Remove}
	case *tenancy.CreateRequest:
		return details{"limits": req.Limits, "admin": clip(req.Admin), "credentials": len(req.Credentials)}
	case *tenancy.AlterRequest:
		return details{"limits": req.Limits, "admin": clip(req.Admin), "credentials": len(req.Credentials),
			"remove_admin": clip(req.RemoveAdmin)}
	case *schemas.RegisterRequest:
		v := c.Result.(*schemas.Version)
		return details{"id": v.ID, "version": v.Version}
	case *schemas.DeleteRequest:
		return details{"version": req.Version, "permanent": req.Permanent}
	case *schemas.AlterConfigRequest:
		return details{"compatibility": clip(string(req.Set.Level)), "normalize": req.Set.Normalize,
			"mode": clip(string(req.Set.Mode)), "unset_config": req.UnsetConfig, "unset_mode": req.UnsetMode}
	case *tenancy.DeleteRequest:
		return details{"force": req.Force}
	case *[]api.ACL:
		return details{"acls": readable(*req)}
	case *[]api.QuotaChange:
		return details{"changes": *req, "validate_only": *c.Arg2.(*bool)}
	}
	return nil
}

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

func onQueue(q api.QueueRef) []string {
	if q.Subscription == "" {
		return on("topic", q.Queue)
	}
	return append(on("topic", q.Queue), on("subscription", q.Subscription)...)
}

func isRefusal(err error) bool {
	switch api.CodeOf(err) {
	case api.CodeTopicNotAuthorized, api.CodeGroupNotAuthorized, api.CodeClusterNotAuthorized,
		api.CodeTransactionalIDNotAuthorized:
		return true
	}
	return false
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

// withObjects adds the catalog objects that a request writes. It omits their values, which may hold secrets.
func (d details) withObjects(writes []api.ObjectWrite) details {
	for _, w := range writes[:min(len(writes), onMax)] {
		key := "objects_set"
		if len(w.Value) == 0 {
			key = "objects_deleted"
		}
		names, _ := d[key].([]string)
		d[key] = append(names, clip(w.Kind+" "+w.Name))
	}
	return d
}
