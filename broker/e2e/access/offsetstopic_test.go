package access

import (
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/offsetstopic"
)

// The offsets topic is no destination, so it is not among the paths. Its records need the permission to read it.
func TestOffsetsTopicIsGuarded(test *testing.T) {
	b := startSecured(test)
	t := b.newTrial(test, path{}, aLog, api.OpRead)
	ask := func(req kmsg.Request) kmsg.Response {
		resp, err := t.kafka(t.certificate).SeedBrokers()[0].Request(t.ctx, req)
		must(test, err)
		return resp
	}
	create := &kmsg.MetadataRequest{AllowAutoTopicCreation: true,
		Topics: []kmsg.MetadataRequestTopic{{Topic: new(offsetstopic.Name)}}}
	ask(create)
	if !b.Metadata([]string{offsetstopic.Name}).Topics[0].Unknown {
		test.Fatal("a user without permission has created the topic")
	}
	var id [16]byte
	t.poll(func() bool {
		resp, err := create.RequestWith(t.ctx, t.kafka(b.root).SeedBrokers()[0])
		must(test, err)
		id = resp.Topics[0].TopicID
		return resp.Topics[0].ErrorCode == 0
	})
	expect := func(describes, reads bool) {
		test.Helper()
		listed := slices.ContainsFunc(ask(kmsg.NewPtrMetadataRequest()).(*kmsg.MetadataResponse).Topics,
			func(m kmsg.MetadataResponseTopic) bool { return *m.Topic == offsetstopic.Name })
		fetch := kmsg.NewPtrFetchRequest()
		fetch.Topics = []kmsg.FetchRequestTopic{{TopicID: id,
			Partitions: []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}}}
		var err error
		t.poll(func() bool {
			err = kerr.ErrorForCode(ask(fetch).(*kmsg.FetchResponse).Topics[0].Partitions[0].ErrorCode)
			return !errors.Is(err, kerr.NotLeaderForPartition)
		})
		if listed != describes || (err == nil) != reads || err != nil && !isDenial(err) {
			test.Errorf("listed: %t, want %t; fetch: %v, want success: %t", listed, describes, err, reads)
		}
	}
	expect(false, false)
	t.grant(t.acl(api.OpDescribe, api.ResourceTopic, offsetstopic.Name))
	expect(true, false)
	read := t.acl(api.OpRead, api.ResourceTopic, offsetstopic.Name)
	t.grant(read)
	expect(true, true)
	t.revoke(read)
	expect(true, false)
}
