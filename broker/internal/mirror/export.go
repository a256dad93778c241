package mirror

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// Exporter is how a source hands out the state that a module.Copier copies.
type Exporter interface {
	ExportMirrorState(context.Context, ExportRequest) (PeerReply, error)
}

// ExportRequest carries a module.Export between clusters. The reply has only PeerReply.Exported.
type ExportRequest struct {
	Copier          string
	TargetClusterID string
	Topics          []string
	Final           bool
	Request         []byte
	// Permissions is set at the source, if it applies ACLs.
	Permissions *ops.Permissions `json:"-"`
}

// Target names the copier.
func (r ExportRequest) Target() string { return r.Copier }

// OpExportMirrorState needs the permission to read each topic. A copier checks what else it reveals.
var OpExportMirrorState = ops.Declare(Exporter.ExportMirrorState, &ops.Op{Name: "ExportMirrorState",
	Resource: api.ResourceCluster, Permission: api.OpDescribe, Tenant: ops.NoTenants,
	Also: checkExportedTopics, Narrow: passPermissions})

func checkExportedTopics(g ops.Guard) error {
	for _, name := range g.Arg.(*ExportRequest).Topics {
		if err := g.Topic(api.OpRead, name); err != nil {
			return err
		}
	}
	return nil
}

func passPermissions(g ops.Guard) { g.Arg.(*ExportRequest).Permissions = new(g.Permissions) }
