// Package recovery is what front ends know of the recovery from a lost quorum. Package engine implements it.
package recovery

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// Runbook is where messages send the operator.
const Runbook = "docs/operating/recovery.md"

// LostMax bounds Request.Lost.
const LostMax = 256

// Operations are served by any surviving broker, also before it is ready.
type Operations interface {
	// Recover plans a recovery, or carries it out and waits for its end. A repeated call continues the recovery, or
	// returns its report. CodePolicyViolation is a refusal that names its reason, and other errors are retriable.
	Recover(context.Context, Request) (Report, error)
}

// History has the record of the latest recovery.
type History interface {
	// LastRecovery returns a report without an ID if there has been no recovery.
	LastRecovery(context.Context, struct{}) (Report, error)
}

// OpLastRecovery is for operators, because a report names the topics of all tenants.
var OpLastRecovery = ops.Declare(History.LastRecovery, &ops.Op{Name: "LastRecovery",
	Resource: api.ResourceCluster, Permission: api.OpAlter, Tenant: ops.NoTenants})

// OpRecover needs a super user's certificate, because the stored users and ACLs may be out of date.
var OpRecover = ops.Declare(Operations.Recover, &ops.Op{Name: "Recover",
	Resource: api.ResourceCluster, Permission: api.OpAlter, Tenant: ops.NoTenants, Authorize: authorize,
	Audited: true, Audit: func(c *ops.Call) ops.Event {
		req := c.Arg.(*Request)
		details := ops.Details{"lost": req.Lost[:min(len(req.Lost), LostMax)], "execute": req.Execute,
			"recreate_empty": req.RecreateEmpty}
		if c.Err == nil {
			details["recovery"] = c.Result.(*Report).ID
		}
		return ops.Event{Details: details}
	}})

func authorize(g ops.Guard) error {
	if g.Rules().IsSuperUser(g.Who) && !g.Arg.(*Request).LoggedIn {
		return nil
	}
	refusal := g.Refuse(api.OpAlter, api.ResourceCluster, api.ClusterName)
	return api.Errorf(refusal.Code,
		"%s may not recover the cluster: use the certificate of a super user, and no password or token", g.Who.Principal)
}

// Request names the brokers whose data directories are lost.
type Request struct {
	Lost []api.BrokerID
	// Execute is false for a plan, which changes nothing.
	Execute bool
	// RecreateEmpty continues partitions without a survivor with an empty log.
	RecreateEmpty bool
	// LoggedIn is set by the front end if the caller has sent a password or a token.
	LoggedIn bool
}

// Planned is the phase of a Report before anything has changed. The others are those of metadata.RecoveryPhase.
const Planned = "planned"

// Report is the plan or the result of a recovery.
type Report struct {
	ID, ClusterID, Phase  string
	StartedMs, FinishedMs int64
	Lost                  []api.BrokerID
	Metadata              Metadata
	// Partitions are those without a majority, sorted.
	Partitions []Partition
	// Warnings are what the operator has to know or do. Findings come from the last phase.
	Warnings, Findings []string
}

// Metadata describes the copy of the metadata from which the cluster continues.
type Metadata struct {
	Forced    bool
	Survivor  api.BrokerID
	LastIndex uint64
	Missing   string
}

// Partition describes a partition that has lost its majority.
type Partition struct {
	api.TopicPartition
	Action     string       // a metadata.RecoveryAction
	Survivor   api.BrokerID // api.NoBroker if it stays offline
	LastOffset int64        // -1 if there is no record
	Missing    string
}
