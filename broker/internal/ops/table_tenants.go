package ops

// Tenants. Their names are confidential, so the list is for administrators too.
var (
	CreateTenant = &Op{Name: "CreateTenant", Resource: cluster, Permission: alter, Audited: true}
	ListTenants  = &Op{Name: "ListTenants", Resource: cluster, Permission: alter}
	AlterTenant  = &Op{Name: "AlterTenant", Resource: cluster, Permission: alter, Audited: true}
	DeleteTenant = &Op{Name: "DeleteTenant", Resource: cluster, Permission: alter, Audited: true}
)

// AlterNamespace creates, changes or deletes a Pulsar namespace.
var AlterNamespace = &Op{Name: "AlterNamespace", Resource: cluster, Permission: alter, Audited: true}
