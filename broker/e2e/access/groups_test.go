package access

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// Each group reads two topics. The user may describe t.own+"-open", and at first not t.name.
func TestGroupsNameOnlyVisibleTopics(t *testing.T) {
	b := startSecured(t)
	for _, kind := range []string{"classic", "consumer", "share"} {
		t.Run(kind, func(test *testing.T) {
			t := b.newTrial(test, path{}, aLog, api.OpDescribe)
			t.revoke(t.allowance)
			t.createTopic(t.own+"-open", nil)
			t.joinAsRoot(kind, t.name, t.own+"-open")
			t.wantGroupTopic(kind, false)
			t.grant(t.allowance)
			t.wantGroupTopic(kind, true)
		})
	}
}

// joinAsRoot returns when a member of the group t.own has the one partition of each topic.
func (t *trial) joinAsRoot(kind string, topics ...string) {
	options := map[string][]kgo.Opt{
		"classic":  {kgo.ConsumerGroup(t.own)},
		"consumer": {kgo.ConsumerGroup(t.own), kgo.ServerSideBalancer()},
		"share":    {kgo.ShareGroup(t.own)},
	}
	t.kafka(t.broker.root, append(options[kind], kgo.ConsumeTopics(topics...))...)
	t.poll(func() bool {
		d, _ := t.broker.DescribeGroup(t.ctx, t.own) // it fails until the group exists
		return d.Type == kind && len(d.Members) == 1 && len(d.Members[0].Assigned) == len(topics)
	})
}

func (t *trial) wantGroupTopic(kind string, visible bool) {
	described, err := pb.NewAdminClient(t.grpc()).DescribeGroup(t.ctx, &pb.DescribeGroupRequest{Group: t.own})
	must(t.T, err)
	// The console keeps recent pages by their URL.
	page, err := t.https("console").do("GET", fmt.Sprintf("/group?name=%s&visible=%t", t.own, visible), "")
	must(t.T, err)
	for _, text := range []string{described.String(), page} {
		if strings.Contains(text, t.name) != visible || !strings.Contains(text, t.own+"-open") {
			t.Errorf("the user may describe %s: %t, and gets %s", t.name, visible, text)
		}
	}

	k := t.kafka(t.certificate).SeedBrokers()[0]
	classic, err := (&kmsg.DescribeGroupsRequest{Groups: []string{t.own}}).RequestWith(t.ctx, k)
	must(t.T, err)
	must(t.T, kerr.ErrorForCode(classic.Groups[0].ErrorCode))
	consumer, err := (&kmsg.ConsumerGroupDescribeRequest{Groups: []string{t.own}}).RequestWith(t.ctx, k)
	must(t.T, err)
	share, err := (&kmsg.ShareGroupDescribeRequest{GroupIDs: []string{t.own}}).RequestWith(t.ctx, k)
	must(t.T, err)
	for resp, want := range map[kmsg.Response]bool{
		classic:  visible || kind == "classic", // Kafka does not filter the bytes of a classic group
		consumer: visible && kind == "consumer",
		share:    visible && kind == "share",
	} {
		if text := string(resp.AppendTo(nil)); strings.Contains(text, t.name) != want {
			t.Errorf("the user may describe %s: %t, and gets the %T %q", t.name, visible, resp, text)
		}
	}
	codes := map[string]int16{"consumer": consumer.Groups[0].ErrorCode, "share": share.Groups[0].ErrorCode}
	for asked, code := range codes {
		var want int16
		switch {
		case asked != kind: // clients then fall back to DescribeGroups
			want = kerr.GroupIDNotFound.Code
		case !visible:
			want = kerr.TopicAuthorizationFailed.Code
		}
		if code != want {
			t.Errorf("described as a %s group: code %d, want %d", asked, code, want)
		}
	}
}
