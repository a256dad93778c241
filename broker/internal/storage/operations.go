package storage

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// Backups. A restore can copy any topic, and a verification reads a whole backup, so both are for administrators.
var (
	OpCreateBackup = ops.Declare(Admin.CreateBackup, &ops.Op{Name: "CreateBackup",
		Resource: api.ResourceCluster, Permission: api.OpAlter, Tenant: ops.NoTenants,
		Audited: true, Audit: func(c *ops.Call) (e ops.Event) {
			if c.Err == nil {
				e.On = ops.On("backup", c.Result.(*Backup).ID)
			}
			return e
		}})
	OpListBackups = ops.Declare(Admin.ListBackups, &ops.Op{Name: "ListBackups",
		Resource: api.ResourceCluster, Permission: api.OpDescribe, Tenant: ops.NoTenants})
	OpVerifyBackup = ops.Declare(Admin.VerifyBackup, &ops.Op{Name: "VerifyBackup",
		Resource: api.ResourceCluster, Permission: api.OpAlter, Tenant: ops.NoTenants,
		Audited: true, Audit: auditBackup})
	OpDeleteBackup = ops.Declare(Admin.DeleteBackup, &ops.Op{Name: "DeleteBackup",
		Resource: api.ResourceCluster, Permission: api.OpAlter, Tenant: ops.NoTenants,
		Audited: true, Audit: auditBackup})
	OpRestoreTopic = ops.Declare(Repairer.RestoreTopicFrom, &ops.Op{Name: "RestoreTopic",
		Resource: api.ResourceCluster, Permission: api.OpAlter, Tenant: ops.NoTenants,
		Audited: true, Audit: func(c *ops.Call) ops.Event {
			req := c.Arg.(*RestoreRequest)
			id := req.Backup
			if c.Err == nil { // "latest" does not say which backup it was
				id = c.Result.(*Backup).ID
			}
			return ops.Event{On: append(ops.On("backup", id), ops.On("topic", req.Topic, req.NewTopic)...)}
		}})
	OpResumeRetention = ops.Declare(Admin.ResumeRetention, &ops.Op{Name: "ResumeRetention",
		Resource: api.ResourceCluster, Permission: api.OpAlter, Tenant: ops.NoTenants,
		Audited: true, Audit: func(c *ops.Call) (e ops.Event) {
			if topic := c.Arg.(*ResumeRequest).Topic; topic != "" {
				e.On = ops.On("topic", topic)
			}
			return e
		}})
)

func auditBackup(c *ops.Call) ops.Event {
	return ops.Event{On: ops.On("backup", string(*c.Arg.(*BackupID)))}
}

// The object store.
var (
	OpTakeOwnership = ops.Declare(Repairer.TakeOwnershipWith, &ops.Op{Name: "TakeOwnership",
		Resource: api.ResourceCluster, Permission: api.OpAlter, Tenant: ops.NoTenants,
		Audited: true, Audit: func(c *ops.Call) ops.Event {
			return ops.Event{Details: ops.Details{"force": c.Arg.(*OwnershipRequest).Force}}
		}})
	OpDescribeStorage = ops.Declare(Admin.DescribeStorage, &ops.Op{Name: "DescribeStorage",
		Resource: api.ResourceCluster, Permission: api.OpDescribe, Tenant: ops.NoTenants})
	OpDescribeTopicStorage = ops.Declare(Admin.DescribeTopicStorage, &ops.Op{Name: "DescribeTopicStorage",
		Resource: api.ResourceTopic, Permission: api.OpDescribe, Tenant: ops.InArg})
)
