package ops

import "github.com/flotilla-log/flotilla/broker/api"

// MQTT. The rules are in broker/acl/mqtt.go.
var (
	ConnectMQTT = &Op{Name: "ConnectMQTT", Resource: api.ResourceMQTTTopic, Permission: read}
	PublishMQTT = &Op{Name: "PublishMQTT", Resource: api.ResourceMQTTTopic, Permission: write, Quota: ProduceBytes}
	// DeliverMQTT only counts: the session has checked each message.
	DeliverMQTT = &Op{Name: "DeliverMQTT", Check: Public, Quota: FetchBytes}

	ListMQTTSessions   = &Op{Name: "ListMQTTSessions", Resource: cluster, Permission: describe}
	DeleteMQTTSessions = &Op{Name: "DeleteMQTTSessions", Resource: cluster, Permission: alter, Audited: true}
)
