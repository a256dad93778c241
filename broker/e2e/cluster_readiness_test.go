package e2e

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

const noQuorum = "broker 1 is not ready: it is waiting for a metadata quorum"

// startAloneAfter leaves only broker 1 running, with a metadata snapshot from before change.
func startAloneAfter(c *brokertest.Cluster, change func()) {
	restartAll(c, c.Stop)
	change()
	for _, id := range c.Running() {
		c.Crash(id)
	}
	c.Launch(1)
}

func TestKeysStayInTheirPartitionsAfterARestart(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	ctx, cancel := c.Context()
	defer cancel()
	c.CreateTopic("t", 1, 3)
	var producers sync.WaitGroup
	produce := func() {
		k, err := kgo.NewClient(kgo.SeedBrokers(c.Broker(1).KafkaAddr()), kgo.MetadataMinAge(100*time.Millisecond))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(k.Close)
		own, err := client.New([]string{c.Broker(1).GRPCAddr()})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = own.Close() })
		p, err := own.NewProducer()
		if err != nil {
			t.Fatal(err)
		}
		for i := range 60 {
			key := fmt.Append(nil, i)
			producers.Go(func() {
				if err := k.ProduceSync(ctx, &kgo.Record{Topic: "t", Key: key}).FirstErr(); err != nil {
					t.Errorf("franz-go: %v", err)
				}
			})
			producers.Go(func() {
				if err := p.Produce(ctx, &client.Record{Topic: "t", Key: key}); err != nil {
					t.Errorf("Go client: %v", err)
				}
			})
		}
	}
	startAloneAfter(c, func() {
		if _, err := pb.NewAdminClient(c.Conn(1)).CreatePartitions(ctx,
			&pb.CreatePartitionsRequest{Topic: "t", Partitions: 6}); err != nil {
			t.Fatal(err)
		}
		produce()
		producers.Wait()
	})
	produce()
	for range 2 { // long enough for the producers to be refused too
		d, err := pb.NewAdminClient(c.Conn(1)).DescribeTopic(ctx, &pb.DescribeTopicRequest{Topic: "t"})
		if !brokertest.Detail(err).GetRetriable() {
			t.Errorf("describe: %v, %v", d, err)
		}
	}
	c.Launch(2)
	c.Launch(3)
	producers.Wait()
	whole := 0
	for p := range int32(6) {
		counts := map[string]int{}
		for _, r := range c.ReadAll("t", p) {
			if counts[string(r.Key)]++; counts[string(r.Key)] == 4 {
				whole++
			}
		}
	}
	if whole != 60 {
		t.Errorf("%d of 60 keys are split over partitions", 60-whole)
	}
}

func TestDeletedUserIsRefusedAfterARestart(t *testing.T) {
	t.Parallel()
	files := newAuthority(t)
	c := brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		cfg.TLSDir = filepath.Join(files, fmt.Sprint(cfg.ID))
		cfg.SuperUsers = append([]api.Principal{{Type: api.UserPrincipal, Name: "ada"}}, brokers...)
	}})
	ctx, cancel := c.Context()
	defer cancel()
	alter := func(req api.AlterUserRequest) {
		if err := c.Broker(1).AlterUser(ctx, req); err != nil {
			t.Fatal(err)
		}
	}
	alter(credentialOf(t, "ada", "correct"))
	startAloneAfter(c, func() { alter(api.AlterUserRequest{Name: "ada", Remove: []api.Mechanism{api.ScramSHA512}}) })

	cfg, err := client.LoadTLS(filepath.Join(files, "client"))
	if err != nil {
		t.Fatal(err)
	}
	cfg.Certificates = nil
	ada, err := client.New([]string{c.Broker(1).GRPCAddr()}, client.WithTLS(cfg), client.WithUser("ada", "correct"))
	if err != nil {
		t.Fatal(err)
	}
	defer ada.Close()
	var calls sync.WaitGroup
	for name, call := range map[string]func() error{
		"metadata":    func() error { _, err := ada.Metadata(ctx); return err },
		"diagnostics": func() error { _, err := ada.Admin().Diagnose(ctx, 1, 0); return err },
	} {
		calls.Go(func() {
			if err := call(); !errors.Is(err, client.CodeAuthenticationFailed) {
				t.Errorf("%s for a deleted user: %v", name, err)
			}
		})
	}
	if conn, err := tls.Dial("tcp", c.Broker(1).KafkaAddr(), cfg); err == nil {
		_ = conn.Close()
		t.Error("the Kafka listener accepts logins")
	}
	if _, err := pb.NewClusterClient(c.Conn(1)).Diagnose(ctx, &pb.DiagnoseRequest{BrokerId: 1}); err != nil {
		t.Errorf("diagnostics for a super user with a certificate: %v", err)
	}
	c.Launch(2)
	calls.Wait()
}

func TestListenersServeOnlyCurrentMetadata(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		withSQS(cfg)
		withPubSub(cfg)
		cfg.MetricsAddr = "127.0.0.1:0"
	}})
	ctx, cancel := c.Context()
	defer cancel()
	startAloneAfter(c, func() { c.CreateTopic("t", 1, 3) })
	b, web := c.Broker(1), &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	pubsub := newPubSubClient(t, c, 1)
	probes := []struct {
		listener, refusal string
		ask               func() error
	}{
		{"gRPC", "Unavailable desc = " + noQuorum, func() error {
			_, err := pb.NewClusterClient(c.Conn(1)).GetMetadata(ctx, &pb.GetMetadataRequest{})
			return err
		}},
		{"Kafka", "connection reset", func() error {
			_, err := brokertest.TryKafkaAt(b.KafkaAddr(), kmsg.NewPtrMetadataRequest())
			return err
		}},
		{"Pub/Sub", "Unavailable desc = " + noQuorum, func() error {
			_, err := pubsub.ListTopics(ctx, &pubsubpb.ListTopicsRequest{Project: "projects/p"})
			return err
		}},
		{"SQS", "503 " + noQuorum, func() error {
			code, out := (&sqsClient{t: t, url: "http://" + b.SQSAddr(), http: web}).ask(ctx, "ListQueues", object{})
			if code != http.StatusOK {
				return fmt.Errorf("%d %v", code, out["message"])
			}
			return nil
		}},
		{"console", "503 " + noQuorum, func() error { return getOK(web, b.ConsoleURL()) }},
	}
	var wg sync.WaitGroup
	for _, p := range probes {
		wg.Go(func() {
			if err := p.ask(); err == nil || !strings.Contains(err.Error(), p.refusal) {
				t.Errorf("%s before the broker is current: %v", p.listener, err)
			}
		})
	}
	checkAllMethodsRefused(ctx, t, c.Conn(1))
	wg.Wait()
	if err := getOK(web, b.ConsoleURL()+"metrics"); err != nil {
		t.Errorf("metrics: %v", err)
	}

	c.Launch(2)
	c.AwaitReady(1)
	c.Crash(2)
	for _, p := range probes {
		wg.Go(func() {
			if err := p.ask(); err != nil {
				t.Errorf("%s after the loss of the quorum: %v", p.listener, err)
			}
		})
	}
	wg.Wait()
}

func getOK(c *http.Client, url string) error {
	resp, err := c.Get(url)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%d %s", resp.StatusCode, body)
	}
	return err
}

func checkAllMethodsRefused(ctx context.Context, t *testing.T, conn *grpc.ClientConn) {
	var wg sync.WaitGroup
	defer wg.Wait()
	check := func(method string) {
		err := conn.Invoke(ctx, method, &emptypb.Empty{}, &emptypb.Empty{})
		if method != pb.Cluster_Diagnose_FullMethodName &&
			(status.Code(err) != codes.Unavailable || !strings.Contains(err.Error(), noQuorum)) {
			t.Errorf("%s: %v", method, err)
		}
	}
	for _, s := range []grpc.ServiceDesc{pb.Log_ServiceDesc, pb.Groups_ServiceDesc, pb.Transactions_ServiceDesc,
		pb.Queues_ServiceDesc, pb.Admin_ServiceDesc, pb.Cluster_ServiceDesc, pb.Security_ServiceDesc,
		pb.Storage_ServiceDesc, pb.QueueAdmin_ServiceDesc, pb.Keys_ServiceDesc} {
		for _, m := range s.Methods {
			wg.Go(func() { check("/" + s.ServiceName + "/" + m.MethodName) })
		}
		for _, m := range s.Streams {
			wg.Go(func() { check("/" + s.ServiceName + "/" + m.StreamName) })
		}
	}
}
