package ops

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
)

// Reports on the cluster. The tenant interceptor confines them to the caller's tenant.
var (
	Status = declare(&Op{Name: "Status", Resource: cluster, Permission: describe,
		Authorize: orAcceptedTag(account.Monitoring), Tenant: Answered})
	Quorum      = declare(&Op{Name: "Quorum", Resource: cluster, Permission: describe, Tenant: NoTenants})
	LogDir      = declare(&Op{Name: "LogDir", Resource: cluster, Permission: describe, Tenant: InResult})
	ListClients = declare(&Op{Name: "ListClients", Resource: cluster, Permission: describe, Tenant: NoNames})

	History = declare(&Op{Name: "History", Resource: cluster, Permission: describe, Authorize: authorizeHistory,
		Hide: hideHistory, Tenant: InArg | InResult})
	Reassignments = declare(&Op{Name: "Reassignments", Resource: cluster, Permission: describe,
		Tenant: InArg | InResult})
	BrokerSettings = declare(&Op{Name: "BrokerSettings", Resource: cluster, Permission: describeConfigs,
		Tenant: NoTenants})
	// Diagnose is for administrators, because the broker's log names topics, groups and clients.
	Diagnose = declare(&Op{Name: "Diagnose", Resource: cluster, Permission: alter, Tenant: NoTenants})
	// MayAlterCluster changes nothing. Imports of definitions call it.
	MayAlterCluster = declare(&Op{Name: "MayAlterCluster", Resource: cluster, Permission: alter,
		Authorize: orAcceptedTag(account.Administrator), Tenant: NoNames})
)

// Changes of the cluster. A request with an empty list is not audited: it has no errors that would tell of a refusal.
var (
	AlterBroker = declare(&Op{Name: "AlterBroker", Resource: cluster, Permission: alterConfigs, Tenant: NoTenants,
		Audited: true, Audit: auditBrokerSettings})
	ElectLeaders = declare(&Op{Name: "ElectLeaders", Resource: cluster, Permission: alter, Tenant: NoTenants,
		Audited: true, Audit: func(c *Call) Event {
			tps := c.Arg.(*api.ElectRequest).Partitions // nil stands for all
			return Event{On: OnPartitions(tps...), Omit: tps != nil && len(tps) == 0}
		}})
	Reassign = declare(&Op{Name: "Reassign", Resource: cluster, Permission: alter, Tenant: NoTenants,
		Audited: true, Audit: auditReassign})
	Rebalance = declare(&Op{Name: "Rebalance", Resource: cluster, Permission: alter, Tenant: NoTenants,
		Audited: true, Audit: func(c *Call) Event {
			return Event{Details: Details{"moves": len(c.Result.(*api.RebalancePlan).Moves), "dry_run": *c.Arg.(*bool)}}
		}})
	Decommission = declare(&Op{Name: "Decommission", Resource: cluster, Permission: alter, Tenant: NoTenants,
		Audited: true, Audit: func(c *Call) Event {
			return Event{On: OnBroker(*c.Arg.(*api.BrokerID)),
				Details: Details{"replicas": *c.Result.(*int), "dry_run": *c.Arg2.(*bool)}}
		}})
	Recommission = declare(&Op{Name: "Recommission", Resource: cluster, Permission: alter, Tenant: NoTenants,
		Audited: true, Audit: func(c *Call) Event { return Event{On: OnBroker(*c.Arg.(*api.BrokerID))} }})
)

// What front ends need to serve any caller.
var (
	Throttled        = declare(&Op{Name: "Throttled", Check: Public, Tenant: NoNames, Uncounted: true})
	Busy             = declare(&Op{Name: "Busy", Check: Public, Tenant: NoNames, Uncounted: true})
	AutoCreateTopics = declare(&Op{Name: "AutoCreateTopics", Check: Public, Tenant: NoNames, Uncounted: true})
	MetadataChanged  = declare(&Op{Name: "MetadataChanged", Check: Public, Tenant: NoNames, Uncounted: true})
	SyncMetadata     = declare(&Op{Name: "SyncMetadata", Check: Public, Tenant: NoNames, Uncounted: true})
	AwaitCurrent     = declare(&Op{Name: "AwaitCurrent", Check: Public, Tenant: NoNames, Uncounted: true})
)

// historyIsFiltered is false for the series of the cluster and its clients. These need a permission on the cluster.
func historyIsFiltered(t api.ResourceType) bool { return t != cluster && t != api.ResourceUser }

func authorizeHistory(g Guard) error {
	if historyIsFiltered(g.Arg.(*api.HistoryRequest).Type) {
		return nil
	}
	return g.CheckTarget()
}

func hideHistory(g Guard) {
	if t, list := g.Arg.(*api.HistoryRequest).Type, g.Result.(*[]api.Series); historyIsFiltered(t) {
		*list = slices.DeleteFunc(*list, func(s api.Series) bool {
			return !g.May(describe, t, s.Name) || s.Topic != "" && !g.May(describe, topic, s.Topic)
		})
	}
}

func auditBrokerSettings(c *Call) Event {
	req := c.Arg.(*api.AlterBrokerRequest)
	on := OnBroker(req.Broker)
	if req.Broker == api.NoBroker {
		on = []string{"all brokers"}
	}
	return Event{On: on, Details: Details{"set": req.Set, "unset": req.Unset, "replace": req.Replace,
		"validate_only": req.ValidateOnly}.withObjects(req.Objects)}
}

func auditReassign(c *Call) Event {
	var tps []api.TopicPartition
	for _, p := range c.Arg.(*api.ReassignRequest).Partitions {
		tps = append(tps, p.TopicPartition)
	}
	return Event{On: OnPartitions(tps...), Details: Details{"partitions": len(tps)}, Omit: len(tps) == 0}
}
