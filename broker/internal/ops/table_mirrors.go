package ops

// Mirrors. A mirror creates topics, commits offsets and opens connections from the brokers, so changes are for
// administrators.
var (
	CreateMirror  = &Op{Name: "CreateMirror", Resource: cluster, Permission: alter, Audited: true}
	MirrorStatus  = &Op{Name: "MirrorStatus", Resource: cluster, Permission: describe}
	PauseMirror   = &Op{Name: "PauseMirror", Resource: cluster, Permission: alter, Audited: true}
	ResumeMirror  = &Op{Name: "ResumeMirror", Resource: cluster, Permission: alter, Audited: true}
	PromoteMirror = &Op{Name: "PromoteMirror", Resource: cluster, Permission: alter, Audited: true}
	DeleteMirror  = &Op{Name: "DeleteMirror", Resource: cluster, Permission: alter, Audited: true}
)
