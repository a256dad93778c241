package e2e

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/schema/schemaid"
)

const (
	avroOrder  = `{"type":"record","name":"shop.Order","fields":[{"name":"item","type":"string"}]}`
	protoOrder = `syntax = "proto3"; package store; message Order { string item = 1; } message Refund { int32 n = 1; }`
	jsonOrder  = `{"title":"Order","type":"object","required":["item"]}`
	avroTea    = "\x06tea"

	checkID      = metadata.ValueValidation + "=true"
	checkPayload = checkID + " " + metadata.ValueValidationLevel + "=payload"
)

// user is the administrator of a tenant in a secured cluster of three brokers.
type user struct {
	*testing.T
	c             *brokertest.Cluster
	ctx           context.Context
	tenant        tenancy.Key
	tls, reader   *tls.Config
	client, super *client.Client
}

func sure[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func startValidating(t *testing.T) user {
	ctx, cancel := context.WithTimeout(t.Context(), brokertest.Patience)
	t.Cleanup(cancel)
	u, dir := user{T: t, ctx: ctx}, t.TempDir()
	ca, _, err := secure.OpenAuthority(dir)
	u.ok(err)
	super := []api.Principal{{Type: api.UserPrincipal, Name: "operator"}}
	for _, id := range []string{"1", "2", "3"} {
		u.ok(ca.IssueBroker(filepath.Join(dir, id), id, nil, time.Hour))
		super = append(super, api.Principal{Type: api.UserPrincipal, Name: "broker-" + id})
	}
	u.c = brokertest.Start(t, brokertest.Options{AMQP: true, Tune: func(cfg *broker.Config) {
		cfg.TLSDir, cfg.SuperUsers = filepath.Join(dir, fmt.Sprint(cfg.ID)), super
		for _, name := range []string{"sqs", "pubsub", "metrics"} {
			u.ok(cfg.SetOption(name+"-addr", "127.0.0.1:0"))
		}
	}})
	connect := func(name string) (*tls.Config, *client.Client) {
		u.ok(ca.IssueClient(filepath.Join(dir, name), name, time.Hour))
		cfg := sure(client.LoadTLS(filepath.Join(dir, name)))
		cl := sure(client.New([]string{u.c.Broker(1).GRPCAddr()}, client.WithTLS(cfg)))
		t.Cleanup(func() { _ = cl.Close() })
		return cfg, cl
	}
	_, u.super = connect("operator")
	u.c.Eventually("the feature level", func() error {
		made, err := u.super.Admin().CreateTenant(ctx, client.TenantSpec{Name: "acme", Admin: "ada", Password: "secret"})
		u.tenant = tenancy.Key(made.Key)
		return err
	})
	u.sync()
	u.tls, u.client = connect("ada@" + string(u.tenant))
	u.reader, _ = connect("bob@" + string(u.tenant))
	return u
}

func (u user) sync() {
	for _, id := range u.c.Running() {
		u.c.Broker(id).SyncMetadata(u.ctx)
	}
}

func (u user) ok(err error) {
	u.Helper()
	if err != nil {
		u.Fatal(err)
	}
}

func (u user) has(got any, want ...string) {
	u.Helper()
	for _, w := range want {
		if text := fmt.Sprint(got); !strings.Contains(text, w) {
			u.Errorf("want %q in %.4000s", w, text)
		}
	}
}

func validating(words string) map[string]string {
	set := map[string]string{}
	for word := range strings.FieldsSeq(words) {
		key, value, _ := strings.Cut(word, "=")
		set[key] = value
	}
	return set
}

// topic creates a topic whose only replica is on broker 2.
func (u user) topic(name, set string) {
	sure(u.c.Broker(2).CreateTopic(u.ctx, api.CreateTopicRequest{Name: u.tenant.Qualify(name), Settings: validating(set),
		Assignment: [][]api.BrokerID{{2}}}))
	u.sync()
}

func prefix(id int32) string { return string(schemaid.Append(nil, schemaid.ID{Number: id}, nil)) }

// register returns the wire prefix of the schema.
func (u user) register(subject, kind, text string) string {
	return prefix(sure(u.client.Admin().RegisterSchema(u.ctx,
		client.SchemaSpec{Subject: subject, Schema: client.Schema{Type: kind, Text: text}})).ID)
}

func schemaValues(list ...string) (records []record.Record) {
	for _, v := range list {
		records = append(records, record.Record{Value: []byte(v)})
	}
	return records
}

func schemaBatchOf(options record.BuilderOptions, records ...record.Record) []byte {
	b := record.NewBuilder(options)
	for _, r := range records {
		r.Timestamp = time.Now().UnixMilli()
		sure(0, b.Append(r))
	}
	return sure(b.Build())
}

func (u user) partition(topic string) api.TopicPartition {
	return api.TopicPartition{Topic: u.tenant.Qualify(topic)}
}

// append sends a compressed batch through the first running broker.
func (u user) append(topic string, records ...record.Record) error {
	_, err := u.c.Broker(u.c.Running()[0]).AppendAnywhere(u.ctx, api.AppendRequest{TopicPartition: u.partition(topic),
		Batch: schemaBatchOf(record.BuilderOptions{Compression: record.Gzip}, records...)})
	return err
}

func (u user) stored(topic string, want record.Offset) {
	u.Helper()
	end := sure(u.c.Broker(2).ListOffsetAnywhere(u.ctx, u.partition(topic), api.Position{Kind: api.PositionLatest}))
	if end.Offset != want {
		u.Errorf("%s has %d records, want %d", topic, end.Offset, want)
	}
}

// request returns the status and body of a response. header has names and values.
func (u user) request(protocol, route, body string, header ...string) string {
	method, path, _ := strings.Cut(route, " ")
	url := "https://" + u.c.Broker(1).Addr(protocol) + path
	req := sure(http.NewRequestWithContext(u.ctx, method, url, strings.NewReader(body)))
	req.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	resp := sure((&http.Transport{TLSClientConfig: u.tls, DisableKeepAlives: true}).RoundTrip(req))
	defer resp.Body.Close()
	return resp.Status + " " + string(sure(io.ReadAll(resp.Body)))
}
