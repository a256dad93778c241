package schemas

import (
	"fmt"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// Changes of the registry. Each tenant has a registry of its own, so no name is translated.
var (
	OpRegisterSchema = ops.Declare(Registry.RegisterSchema, &ops.Op{Name: "RegisterSchema",
		Resource: api.ResourceSubject, Permission: api.OpWrite, Authorize: checkSubject, Also: checkRegistration,
		Tenant: ops.InContext, Audited: true, Audit: func(c *ops.Call) ops.Event {
			v := c.Result.(*Version)
			return ops.Event{Details: ops.Details{"id": v.ID, "version": v.Version}}
		}})
	OpDeleteSchemas = ops.Declare(Registry.DeleteSchemas, &ops.Op{Name: "DeleteSchemas",
		Resource: api.ResourceSubject, Permission: api.OpDelete, Authorize: checkSubject,
		Tenant: ops.InContext, Audited: true, Audit: func(c *ops.Call) ops.Event {
			req := c.Arg.(*DeleteRequest)
			return ops.Event{Details: ops.Details{"version": req.Version, "permanent": req.Permanent}}
		}})
	OpAlterSchemaConfig = ops.Declare(Registry.AlterSchemaConfig, &ops.Op{Name: "AlterSchemaConfig",
		Resource: api.ResourceSubject, Permission: api.OpAlterConfigs, Authorize: checkSubjectOrContext,
		Also: checkSettings, Tenant: ops.InContext, Audited: true, Audit: auditConfig})
)

// Reads of one subject.
var (
	OpLookupSchema = ops.Declare(Registry.LookupSchema, &ops.Op{Name: "LookupSchema",
		Resource: api.ResourceSubject, Permission: api.OpRead, Authorize: checkSubject, Tenant: ops.InContext,
		Also: checkLookup})
	OpCheckSchema = ops.Declare(Registry.CheckSchema, &ops.Op{Name: "CheckSchema",
		Resource: api.ResourceSubject, Permission: api.OpRead, Authorize: checkSubject, Tenant: ops.InContext,
		Also: checkComparison})
	OpGetSchemaVersion = ops.Declare(Registry.GetSchemaVersion, &ops.Op{Name: "GetSchemaVersion",
		Resource: api.ResourceSubject, Permission: api.OpRead, Authorize: checkSubject, Tenant: ops.InContext})
	OpSchemaReferrers = ops.Declare(Registry.SchemaReferrers, &ops.Op{Name: "SchemaReferrers",
		Resource: api.ResourceSubject, Permission: api.OpRead, Authorize: checkSubject, Hide: hideVersions,
		Tenant: ops.InContext})
	OpSchemaConfig = ops.Declare(Registry.SchemaConfig, &ops.Op{Name: "SchemaConfig",
		Resource: api.ResourceSubject, Permission: api.OpDescribeConfigs, Authorize: checkSubjectOrContext,
		Tenant: ops.InContext})
)

// OpResolveSubject needs no permission of its own, because the request that follows it is checked.
var OpResolveSubject = ops.Declare(Resolver.ResolveSubject, &ops.Op{Name: "ResolveSubject",
	Resource: api.ResourceSubject, Permission: api.OpDescribe, Check: ops.Filter, Hide: hideAlias, Tenant: ops.InContext})

// Reads of one subject or of all.
var (
	OpGetSchema = ops.Declare(Registry.GetSchema, &ops.Op{Name: "GetSchema",
		Resource: api.ResourceSubject, Permission: api.OpRead, Check: ops.Filter, Authorize: checkSubjectIfNamed,
		Hide: hideUses, Tenant: ops.InContext})
	OpListSubjects = ops.Declare(Registry.ListSubjects, &ops.Op{Name: "ListSubjects",
		Resource: api.ResourceSubject, Permission: api.OpDescribe, Check: ops.Filter, Authorize: checkSubjectIfNamed,
		Hide: hideSubjects, Tenant: ops.InContext})
	OpListSchemas = ops.Declare(Registry.ListSchemas, &ops.Op{Name: "ListSchemas",
		Resource: api.ResourceSubject, Permission: api.OpDescribe, Check: ops.Filter, Authorize: checkSubjectIfNamed,
		Hide: hideVersions, Tenant: ops.InContext})
	OpExportSchemas = ops.Declare(Exporter.ExportSchemas, &ops.Op{Name: "ExportSchemas",
		Resource: api.ResourceSubject, Permission: api.OpRead, Authorize: authorizeExport, Hide: hideExported,
		Tenant: ops.InContext})
)

func auditConfig(c *ops.Call) ops.Event {
	req := c.Arg.(*AlterConfigRequest)
	e := ops.Event{Details: ops.Details{"compatibility": ops.Clip(string(req.Set.Level)), "normalize": req.Set.Normalize,
		"mode": ops.Clip(string(req.Set.Mode)), "unset_config": req.UnsetConfig, "unset_mode": req.UnsetMode}}
	if req.Set.Alias != "" {
		e.Details["alias"] = ops.Clip(req.Set.Alias)
	}
	if req.Set.ValidateFields != nil {
		e.Details["validate_fields"] = *req.Set.ValidateFields
	}
	if req.Set.Policy != "" {
		e.Details["compatibility_policy"] = ops.Clip(string(req.Set.Policy))
	}
	if req.Unset != (Settings{}) {
		e.Details["unset"] = fmt.Sprintf("%+v", req.Unset)
	}
	if req.Subject == "" {
		e.On = []string{"all subjects"}
	}
	return e
}
