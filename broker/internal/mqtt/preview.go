package mqtt

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// PreviewedMax bounds the subscriptions of a Preview.
const PreviewedMax = 2000

// Previewing routes messages without publishing them.
type Previewing interface {
	// PreviewMQTT checks the permissions of neither the publisher nor the subscribers.
	PreviewMQTT(context.Context, PreviewRequest) (Preview, error)
}

// OpPreviewMQTT needs the permission of a list of sessions.
var OpPreviewMQTT = ops.Declare(Previewing.PreviewMQTT, &ops.Op{Name: "PreviewMQTT",
	Resource: api.ResourceCluster, Permission: api.OpDescribe, Tenant: ops.InContext, Hide: hidePreview})

// PreviewRequest has an MQTT topic or, for a message that comes from amq.topic, a routing key.
type PreviewRequest struct {
	Name    string
	Bridged bool
}

// Preview is the route of a message. Its names lack the tenant's prefix.
type Preview struct {
	// Name is the MQTT topic. It is empty if a routing key does not cross the bridge.
	Name string
	// Stored has no topic if none would store the message, or if the caller may not describe it. Its partition is -1 if
	// the publisher's client ID selects it.
	Stored api.TopicPartition
	// RoutingKey is empty unless the message goes on to amq.topic, and that exchange leads anywhere.
	RoutingKey string
	// Matches is sorted by client ID and filter.
	Matches []Match
	// Notes say in whole sentences what is missing, and why.
	Notes []string
}

// Match is a subscription that matches a message.
type Match struct {
	// ClientID is empty for a shared subscription.
	ClientID, Filter string
	Connected        bool
}

func hidePreview(g ops.Guard) {
	p := g.Result.(*Preview)
	if p.Stored.Topic != "" && !g.May(api.OpDescribe, api.ResourceTopic, g.Scoped(p.Stored.Topic)) {
		p.Stored = api.TopicPartition{}
	}
}
