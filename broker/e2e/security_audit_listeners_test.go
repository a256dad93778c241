package e2e

import (
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"path/filepath"
	"slices"
	"testing"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/console"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/pubsub"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/sqs"
	flotillapb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// One user logs in, is refused and then fails to log in on every listener. Each of these events has its own line.
func TestAuditNamesListenerAndResource(t *testing.T) {
	t.Parallel()
	path, ctx := filepath.Join(t.TempDir(), "audit.log"), t.Context()
	s := startSecuredBroker(t, func(cfg *broker.Config) {
		cfg.AuditLog, cfg.MetricsAddr, cfg.Console = path, "127.0.0.1:0", console.Full
		if err := cfg.SetOption("iceberg-addr", "127.0.0.1:0"); err != nil {
			t.Error(err)
		}
	})
	browser, site := s.https(), "https://"+s.Broker(1).MetricsAddr()
	catalog := "https://" + s.Broker(1).Addr("iceberg")
	browser.Jar, _ = cookiejar.New(nil)
	visit := func(resp *http.Response, err error) {
		s.must(err)
		s.must(resp.Body.Close())
	}
	fetch := fetchOf("")
	fetch.Topics[0].TopicID = s.Broker(1).Metadata([]string{"orders"}).Topics[0].ID
	share := kmsg.NewPtrShareFetchRequest()
	share.GroupID, share.MemberID = new("workers"), new("member")
	_, err := share.RequestWith(ctx, s.kafka(adaPassword).SeedBrokers()[0])
	s.must(err)
	for _, as := range []struct{ password, key string }{{adaPassword, s.secretKey}, {"wrong", "wrong"}} {
		_, _ = fetch.RequestWith(ctx, s.kafka(as.password).SeedBrokers()[0])
		_, _ = s.pubsub(as.password).GetTopic(ctx, &pb.GetTopicRequest{Topic: ordersTopic})
		_, _ = flotillapb.NewQueuesClient(s.dial(s.Broker(1).GRPCAddr(), as.password)).Count(ctx,
			&flotillapb.CountMessagesRequest{Queue: &flotillapb.QueueRef{Queue: "orders"}})
		s.sqs(as.key).ask(ctx, "ReceiveMessage", object{"QueueUrl": "orders"})
		visit(browser.PostForm(site+"/login", url.Values{"name": {"ada"}, "password": {as.password}}))
		config, err := http.NewRequestWithContext(ctx, http.MethodGet, catalog+"/v1/config", nil)
		s.must(err)
		config.Header.Set("Authorization", "Bearer ada:"+as.password)
		visit(s.https().Do(config))
	}
	visit(browser.Get(site + "/records?topic=orders"))
	visit(browser.Get(site + "/topic?name=invoices"))

	want := []string{console.Listener + " REFUSED [topic invoices]", api.DefaultKafkaListener + " REFUSED [group workers]",
		"ICEBERG OK []", "ICEBERG " + api.CodeAuthenticationFailed.String() + " []"}
	for _, l := range []string{api.DefaultKafkaListener, api.GRPCListener, pubsub.Listener, sqs.Listener,
		console.Listener} {
		want = append(want, l+" OK []", l+" "+api.CodeAuthenticationFailed.String()+" []", l+" REFUSED [topic orders]")
	}
	s.Eventually("all events are logged", func() error {
		events, err := auditLog(path)
		var got []string
		for _, e := range events {
			if e.Repeated == 0 && (e.Principal == "User:ada" || e.Claimed == "ada") {
				got = append(got, fmt.Sprintf("%s %s %v", e.Listener, e.Outcome, e.On))
			}
		}
		for _, line := range want {
			if !slices.Contains(got, line) {
				return fmt.Errorf("%q is missing from %q", line, got)
			}
		}
		return err
	})
}
