package main

import (
	"context"
	"crypto/tls"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// What 'flotilla dev --secure' writes is all that clients of either protocol need. Without it they get nothing, from
// any port.
func TestSecureDev(t *testing.T) {
	dir := t.TempDir()
	d := startDev(t, dir, "--secure")
	defer d.stop(t)
	clients := filepath.Join(dir, "clients")
	settings := filepath.Join(clients, "flotilla.yaml")
	for _, args := range [][]string{{"topic", "create", "orders", "--partitions", "2"}, {"produce", "orders"}, {"health"},
		{"cluster", "status", "--check"}} {
		if got := runCLI(t, "one\ntwo\nthree", append(args, "--config", settings)...); got.code != cli.ExitOK {
			t.Fatalf("%v: %+v", args, got)
		}
	}
	if got := runCLI(t, "", "topic", "list", "--brokers", d.grpc, "--timeout", "2s"); got.code != cli.ExitUnavailable {
		t.Errorf("without a certificate: %+v", got)
	}

	cfg, err := client.LoadTLS(clients)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	k, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(d.kafka, ",")...), kgo.DialTLSConfig(cfg),
		kgo.ConsumeTopics("orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	for got := 0; got < 3; {
		fetches := k.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		got += fetches.NumRecords()
	}
	users(ctx, t, d, settings, cfg)
	open, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(d.kafka, ",")...))
	if err != nil {
		t.Fatal(err)
	}
	defer open.Close()
	soon, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if err := open.Ping(soon); err == nil {
		t.Error("a Kafka client without a certificate is served")
	}
}

// users creates a user with a password, who may do nothing until an entry allows it.
func users(ctx context.Context, t *testing.T, d *devRun, settings string, cfg *tls.Config) {
	t.Helper()
	expect := func(want int, stdin, args string) {
		t.Helper()
		if got := runCLI(t, stdin, strings.Fields(args)...); got.code != want {
			t.Errorf("%s: %+v", args, got)
		}
	}
	ca, secrets := t.TempDir(), t.TempDir()
	b, err := os.ReadFile(filepath.Join(filepath.Dir(settings), "ca.crt"))
	if err == nil {
		err = os.WriteFile(filepath.Join(ca, "ca.crt"), b, 0o600)
	}
	for name, password := range map[string]string{"right": "correct horse", "wrong": "battery"} {
		if err == nil {
			err = os.WriteFile(filepath.Join(secrets, name), []byte(password+"\n"), 0o600)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	as := func(password string) string {
		return " --brokers " + d.grpc + " --tls-dir " + ca + " --user alice --password-file " +
			filepath.Join(secrets, password)
	}
	admin := " --config " + settings
	expect(cli.ExitOK, "correct horse\n", "user set alice"+admin)
	expect(cli.ExitUsage, "\n", "user set alice"+admin)
	expect(cli.ExitRefused, "", "topic create mine"+as("right"))
	expect(cli.ExitRefused, "", "topic list"+as("wrong"))
	expect(cli.ExitRefused, "", "topic list --brokers "+d.grpc+" --tls-dir "+ca)
	if got := runCLI(t, "", strings.Fields("topic list -o json"+as("right"))...); got.code != cli.ExitOK ||
		strings.Contains(got.stdout, "orders") {
		t.Errorf("who may see nothing sees %+v", got)
	}
	expect(cli.ExitOK, "", "acl add --principal User:alice --operation read --topic ord --prefixed --group billing"+admin)
	expect(cli.ExitOK, "", "consume orders --group billing --count 3"+as("right"))
	expect(cli.ExitRefused, "four", "produce orders"+as("right"))

	trusting := &tls.Config{RootCAs: cfg.RootCAs}
	for _, m := range []sasl.Mechanism{
		plain.Auth{User: "alice", Pass: "correct horse"}.AsMechanism(),
		scram.Auth{User: "alice", Pass: "correct horse"}.AsSha256Mechanism(),
		scram.Auth{User: "alice", Pass: "correct horse"}.AsSha512Mechanism(),
	} {
		k, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(d.kafka, ",")...), kgo.DialTLSConfig(trusting), kgo.SASL(m),
			kgo.ConsumeTopics("orders"))
		if err != nil {
			t.Fatal(err)
		}
		if fetches := k.PollFetches(ctx); fetches.Err() != nil || fetches.Empty() {
			t.Errorf("%s: %v", m.Name(), fetches.Err())
		}
		if err := k.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("four")}).FirstErr(); !errors.Is(err,
			kerr.TopicAuthorizationFailed) && !errors.Is(err, kerr.ClusterAuthorizationFailed) {
			t.Errorf("%s: a reader writes: %v", m.Name(), err)
		}
		k.Close()
	}
	if got := runCLI(t, "", strings.Fields("acl list"+admin)...); strings.Count(got.stdout, "User:alice") != 2 {
		t.Errorf("acl list: %+v", got)
	}
	expect(cli.ExitUsage, "", "acl remove"+admin)
	expect(cli.ExitOK, "", "acl add --principal User:alice --operation all --topic secrets --deny"+admin)
	for _, step := range [][2]string{
		{"acl add --principal User:alice --operation all --topic secrets --deny",
			"nothing changed: 1 ACL already existed\n"},
		{"acl add --principal User:alice --operation read,write --group billing --prefixed",
			"added 1 ACL; 1 already existed\n"},
		{"acl remove --principal User:alice", "removed 3 ACLs\n"},
		{"acl remove --principal User:alice", "nothing changed: no ACL matches\n"},
	} {
		if got := runCLI(t, "", strings.Fields(step[0]+admin)...); !strings.HasPrefix(got.stdout, step[1]) {
			t.Errorf("%s: want %q: %+v", step[0], step[1], got)
		}
	}
	if got := runCLI(t, "", strings.Fields("acl list"+admin)...); strings.Count(got.stdout, "User:alice") != 1 ||
		!strings.Contains(got.stdout, "secrets") {
		t.Errorf("only the denial is to stay: %+v", got)
	}
	expect(cli.ExitNotFound, "", "consume orders --group billing --count 3"+as("right")) // as if there were no such topic
	expect(cli.ExitOK, "", "user delete alice"+admin)
	expect(cli.ExitNotFound, "", "user delete alice"+admin)
	expect(cli.ExitRefused, "", "topic list"+as("right"))
}
