package ops

// Backups and the object store. A restore can copy any topic, and a verification reads a whole backup, so both are for
// administrators.
var (
	CreateBackup         = &Op{Name: "CreateBackup", Resource: cluster, Permission: alter, Audited: true}
	ListBackups          = &Op{Name: "ListBackups", Resource: cluster, Permission: describe}
	VerifyBackup         = &Op{Name: "VerifyBackup", Resource: cluster, Permission: alter}
	DeleteBackup         = &Op{Name: "DeleteBackup", Resource: cluster, Permission: alter, Audited: true}
	RestoreTopic         = &Op{Name: "RestoreTopic", Resource: cluster, Permission: alter, Audited: true}
	ResumeRetention      = &Op{Name: "ResumeRetention", Resource: cluster, Permission: alter, Audited: true}
	TakeOwnership        = &Op{Name: "TakeOwnership", Resource: cluster, Permission: alter, Audited: true}
	DescribeStorage      = &Op{Name: "DescribeStorage", Resource: cluster, Permission: describe}
	DescribeTopicStorage = &Op{Name: "DescribeTopicStorage", Resource: topic, Permission: describe}
)
