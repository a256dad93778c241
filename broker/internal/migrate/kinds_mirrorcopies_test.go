package migrate_test

import (
	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
)

// writeMirrorCopies leaves a promoted link that has copied a subscription.
func writeMirrorCopies(s *session, name string) {
	source := brokertest.Start(s.T, brokertest.Options{Brokers: 1})
	from := connectTo(s.T, source)
	from.createTopic(name, nil)
	id := api.TopicAndID(name, source.Broker(1).Metadata([]string{name}).Topics[0].ID)
	from.setConfig(kmsg.ConfigResourceTypeGroupConfig, name, api.SubscriptionTopic, id)
	from.setConfig(kmsg.ConfigResourceTypeGroupConfig, name, "queue.filter", "attributes:a")
	try(s.admin.CreateMirror(s.ctx, client.MirrorSpec{Name: name, Topics: name,
		Source: client.MirrorSource{Brokers: []string{from.at.kafka}}})).must(s)
	try(s.admin.PromoteMirror(s.ctx, name, client.PromoteOptions{})).must(s)
}

func checkMirrorCopies(s *session, name string) {
	req := &pubsubpb.GetSubscriptionRequest{Subscription: subscriptionPath + name}
	got := try(s.subscriber().GetSubscription(s.ctx, req)).must(s)
	equal(s, "topic and filter", []string{got.GetTopic(), got.GetFilter()}, []string{topicPath + name, "attributes:a"})
}
