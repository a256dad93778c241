package mqadmin

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// What an import looks up.
var (
	OpCheckDefinition = ops.Declare(Checker.CheckDefinition, &ops.Op{Name: "CheckDefinition",
		Check: ops.Public, Tenant: ops.NoNames, Uncounted: true})
	OpIsSuperUser = ops.Declare(Checker.IsSuperUser, &ops.Op{Name: "IsSuperUser",
		Resource: api.ResourceCluster, Permission: api.OpAlter, Tenant: ops.InArg, Uncounted: true})
)
