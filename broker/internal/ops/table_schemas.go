package ops

import "github.com/flotilla-log/flotilla/broker/api"

const subject = api.ResourceSubject

// The schema registry. The rules are in broker/acl/schemas.go.
var (
	RegisterSchema    = &Op{Name: "RegisterSchema", Resource: subject, Permission: write, Audited: true}
	LookupSchema      = &Op{Name: "LookupSchema", Resource: subject, Permission: read}
	CheckSchema       = &Op{Name: "CheckSchema", Resource: subject, Permission: read}
	GetSchema         = &Op{Name: "GetSchema", Resource: subject, Permission: read, Check: Filter}
	GetSchemaVersion  = &Op{Name: "GetSchemaVersion", Resource: subject, Permission: read}
	SchemaReferrers   = &Op{Name: "SchemaReferrers", Resource: subject, Permission: read}
	ListSubjects      = &Op{Name: "ListSubjects", Resource: subject, Permission: describe, Check: Filter}
	ListSchemas       = &Op{Name: "ListSchemas", Resource: subject, Permission: describe, Check: Filter}
	DeleteSchemas     = &Op{Name: "DeleteSchemas", Resource: subject, Permission: remove, Audited: true}
	SchemaConfig      = &Op{Name: "SchemaConfig", Resource: subject, Permission: describeConfigs}
	AlterSchemaConfig = &Op{Name: "AlterSchemaConfig", Resource: subject, Permission: alterConfigs, Audited: true}
	ExportSchemas     = &Op{Name: "ExportSchemas", Resource: subject, Permission: read}
)
