package mirror

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// A mirror creates topics, commits offsets and opens connections from the brokers, so changes are for administrators.
var (
	OpCreateMirror = ops.Declare(Admin.CreateMirror, &ops.Op{Name: "CreateMirror",
		Resource: api.ResourceCluster, Permission: api.OpAlter, Tenant: ops.NoTenants, Audited: true, Audit: onMirror})
	OpMirrorStatus = ops.Declare(Admin.MirrorStatus, &ops.Op{Name: "MirrorStatus",
		Resource: api.ResourceCluster, Permission: api.OpDescribe, Tenant: ops.NoTenants})
	OpPauseMirror = ops.Declare(Admin.PauseMirror, &ops.Op{Name: "PauseMirror",
		Resource: api.ResourceCluster, Permission: api.OpAlter, Tenant: ops.NoTenants, Audited: true, Audit: onMirror})
	OpResumeMirror = ops.Declare(Admin.ResumeMirror, &ops.Op{Name: "ResumeMirror",
		Resource: api.ResourceCluster, Permission: api.OpAlter, Tenant: ops.NoTenants, Audited: true, Audit: onMirror})
	OpPromoteMirror = ops.Declare(Admin.PromoteMirror, &ops.Op{Name: "PromoteMirror",
		Resource: api.ResourceCluster, Permission: api.OpAlter, Tenant: ops.NoTenants, Audited: true, Audit: onMirror})
	OpCheckPromotion = ops.Declare(Checker.CheckPromotion, &ops.Op{Name: "CheckPromotion",
		Resource: api.ResourceCluster, Permission: api.OpAlter, Tenant: ops.NoTenants, Audited: true, Audit: onMirror})
	OpDeleteMirror = ops.Declare(Admin.DeleteMirror, &ops.Op{Name: "DeleteMirror",
		Resource: api.ResourceCluster, Permission: api.OpAlter, Tenant: ops.NoTenants, Audited: true, Audit: onMirror})
)

// What the source of a mirror does for its target.
var (
	OpInspectMirrorSource = ops.Declare(Peer.InspectMirrorSource, &ops.Op{Name: "InspectMirrorSource",
		Resource: api.ResourceCluster, Permission: api.OpDescribe, Tenant: ops.NoTenants, Also: checkInspected,
		Hide: func(g ops.Guard) {
			ops.HideForeign(g, &g.Result.(*PeerReply).TenantTopics, func(name string) string { return name })
		}})
	OpSwitchMirrorSource = ops.Declare(Peer.SwitchMirrorSource, &ops.Op{Name: "SwitchMirrorSource",
		Resource: api.ResourceCluster, Permission: api.OpAlter, Tenant: ops.NoTenants, Audited: true})
)

var onMirror = ops.AuditTarget("mirror")

// checkInspected keeps the topics of tenants from those who may only describe the cluster.
func checkInspected(g ops.Guard) error {
	if slices.ContainsFunc(g.Arg.(*InspectRequest).Topics, g.Foreign) {
		return g.RefuseOutside()
	}
	return nil
}
