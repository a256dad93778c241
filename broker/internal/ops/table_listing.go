package ops

// Pages of long lists. The metrics count them as the operations that return the whole list.
var (
	PageTopics = &Op{Name: "PageTopics", Resource: topic, Permission: describe, Check: Filter,
		CountAs: "ListTopics"}
	PageSubscriptions = &Op{Name: "PageSubscriptions", Resource: group, Permission: describe, Check: Filter,
		CountAs: "ListSubscriptions"}
)
