package e2e

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"path/filepath"
	"testing"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
)

// securedBroker is one broker with TLS, all listeners, the queue "orders" and the user "ada", who has no ACLs yet.
type securedBroker struct {
	*brokertest.Cluster
	t         *testing.T
	admin     *client.Admin
	adminTLS  *tls.Config // has the certificate of a super user
	userTLS   *tls.Config // has no certificate
	secretKey string      // ada's, for SQS
}

const adaPassword = "rope"

func startSecuredBroker(t *testing.T, tune ...func(*broker.Config)) *securedBroker {
	t.Helper()
	dir := filepath.Join(newAuthority(t), "1")
	s := &securedBroker{t: t}
	s.Cluster = brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		withPubSub(cfg)
		withSQS(cfg)
		cfg.TLSDir, cfg.SuperUsers = dir, brokers
		for _, f := range tune {
			f(cfg)
		}
	}})
	var err error
	s.adminTLS, err = client.LoadTLS(dir)
	s.must(err)
	s.userTLS = s.adminTLS.Clone()
	s.userTLS.Certificates, s.userTLS.GetClientCertificate = nil, nil
	s.admin = newClient(t, s.Cluster, client.WithTLSDir(dir)).Admin()
	s.CreateTopic("orders", 1, 1, "queue", "true")
	s.createAda()
	return s
}

func (s *securedBroker) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *securedBroker) createAda() {
	s.t.Helper()
	var err error
	s.secretKey, err = s.admin.SetPasswordAndKey(s.t.Context(), "ada", adaPassword)
	s.must(err)
}

// grant allows ada everything on all resources of the given types.
func (s *securedBroker) grant(types ...api.ResourceType) {
	s.t.Helper()
	for _, t := range types {
		a := api.ACL{Type: t, Name: "*", Pattern: api.PatternLiteral, Principal: "User:ada", Host: "127.0.0.1",
			Operation: api.OpAll, Permission: api.Allow}
		if t == api.ResourceCluster {
			a.Name = api.ClusterName
		}
		s.must(errors.Join(s.Broker(1).CreateACLs(s.t.Context(), []api.ACL{a})...))
	}
}

func (s *securedBroker) revoke(t api.ResourceType) {
	s.t.Helper()
	_, err := s.Broker(1).DeleteACLs(s.t.Context(),
		[]api.ACLFilter{{Type: t, Pattern: api.PatternAny, Operation: api.OpAny, Permission: api.PermissionAny}})
	s.must(err)
}

// basicAuth is "user:password" as gRPC credentials.
type basicAuth string

func (a basicAuth) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Basic " + base64.StdEncoding.EncodeToString([]byte(a))}, nil
}

func (basicAuth) RequireTransportSecurity() bool { return true }

// dial connects as ada with the given password, or as the super user if that is empty.
func (s *securedBroker) dial(addr, password string) *grpc.ClientConn {
	s.t.Helper()
	opts := []grpc.DialOption{grpc.WithTransportCredentials(credentials.NewTLS(s.adminTLS))}
	if password != "" {
		opts = []grpc.DialOption{grpc.WithTransportCredentials(credentials.NewTLS(s.userTLS)),
			grpc.WithPerRPCCredentials(basicAuth("ada:" + password))}
	}
	conn, err := grpc.NewClient(addr, opts...)
	s.must(err)
	s.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func (s *securedBroker) pubsub(password string) *pubsubClient {
	conn := s.dial(s.Broker(1).PubSubAddr(), password)
	return &pubsubClient{s.t, pb.NewPublisherClient(conn), pb.NewSubscriberClient(conn)}
}
