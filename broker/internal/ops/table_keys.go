package ops

// Reads and conditional appends by key.
var (
	ReadKey   = &Op{Name: "ReadKey", Resource: topic, Permission: read, Check: Twice, Quota: FetchBytes}
	AppendKey = &Op{Name: "AppendKey", Resource: topic, Permission: write, Quota: ProduceBytes}
)
