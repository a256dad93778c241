package ops

// Streams. They are created, written and read by the operations of topics.
var (
	DescribeStream = &Op{Name: "DescribeStream", Resource: topic, Permission: describe, Uncounted: true}
	AlterStream    = &Op{Name: "AlterStream", Resource: topic, Permission: alter, Quota: Mutations, Audited: true}
)
