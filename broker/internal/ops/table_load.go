package ops

// The load of partitions. Hot keys are read with FetchAnywhere.
var (
	DescribeLoad  = &Op{Name: "DescribeLoad", Resource: topic, Permission: describe}
	ListHotTopics = &Op{Name: "ListHotTopics", Resource: cluster, Permission: alter}
)
