package ops

import "github.com/flotilla-log/flotilla/broker/api"

// Pulsar. A durable subscription also needs the permission to read the group of its name.
var (
	SubscribePulsar = &Op{Name: "SubscribePulsar", Resource: api.ResourceTopic, Permission: read}
	ConsumePulsar   = &Op{Name: "ConsumePulsar", Resource: api.ResourceTopic, Permission: read, Quota: FetchBytes}
	ProducePulsar   = &Op{Name: "ProducePulsar", Resource: api.ResourceTopic, Permission: write}

	DescribePulsarTopic     = &Op{Name: "DescribePulsarTopic", Resource: api.ResourceTopic, Permission: api.OpDescribe}
	AlterPulsarSubscription = &Op{Name: "AlterPulsarSubscription", Resource: api.ResourceTopic, Permission: read,
		Audited: true}
)
