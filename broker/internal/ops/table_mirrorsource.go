package ops

// What the source of a mirror does for its target.
var (
	InspectMirrorSource = &Op{Name: "InspectMirrorSource", Resource: cluster, Permission: describe}
	SwitchMirrorSource  = &Op{Name: "SwitchMirrorSource", Resource: cluster, Permission: alter, Audited: true}
)
