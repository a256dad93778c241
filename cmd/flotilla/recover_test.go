package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// The commands of docs/operating/recovery.md, on a secured cluster whose survivor has restarted without a quorum.
func TestRecoverFromALostQuorum(t *testing.T) {
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	ca, _, err := secure.OpenAuthority(dir)
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(ca.IssueClient(in("root"), "root", time.Hour), ca.IssueClient(in("alice"), "alice", time.Hour),
		os.WriteFile(in("password"), []byte("correct horse\n"), 0o600))
	for _, id := range []string{"1", "2", "3"} {
		err = errors.Join(err, ca.IssueBroker(in(id), id, nil, time.Hour))
	}
	if err != nil {
		t.Fatal(err)
	}
	c := brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		cfg.TLSDir, cfg.AuditLog = in(fmt.Sprint(cfg.ID)), in(fmt.Sprint("audit-", cfg.ID))
		cfg.SuperUsers = []api.Principal{{Type: api.UserPrincipal, Name: "root"}}
	}})
	try := func(user, stdin, args string, code int, want string) error {
		r := runCLI(t, stdin, append(strings.Fields(args), "--brokers", c.Broker(1).GRPCAddr(), "--tls-dir", in(user))...)
		if r.code != code || !strings.Contains(strings.Join(strings.Fields(r.stdout+r.stderr), " "), want) {
			return fmt.Errorf("%s: want %q: %+v", args, want, r)
		}
		return nil
	}
	expect := func(user, stdin, args string, code int, want string) {
		t.Helper()
		if err := try(user, stdin, args, code, want); err != nil {
			t.Fatal(err)
		}
	}
	await := func(args string, code int, want string) {
		t.Helper()
		c.Eventually(args, func() error { return try("root", "", args, code, want) })
	}
	expect("root", "correct horse\n", "user set root", cli.ExitOK, "")
	expect("root", "", "topic create orders --partitions 1", cli.ExitOK, "")
	expect("root", "", "cluster recover --lost 2,3 --execute", cli.ExitRefused, "named as lost, but it answers")
	c.Crash(3)
	expect("root", "one\ntwo\n", "produce orders", cli.ExitOK, "")
	c.Crash(2)
	await("cluster status", cli.ExitOK, "the metadata has lost its quorum")
	c.Crash(1)
	c.Launch(1)
	await("cluster status --check", cli.ExitUnhealthy, "docs/operating/recovery.md")

	expect("alice", "", "cluster recover --lost 2,3", cli.ExitRefused, "certificate of a super user")
	expect("root", "", "cluster recover --lost 2", cli.ExitRefused, "broker 3 does not answer")
	expect("root", "", "cluster recover --lost 2,3", cli.ExitOK, "orders 0 forced 1 1 ")
	execute := "cluster recover --lost 2,3 --execute --report " + in("report.json")
	expect("root", "", execute, cli.ExitOK, "finished")
	var report struct {
		ID       string
		Metadata struct{ Forced bool }
	}
	saved, err := os.ReadFile(in("report.json"))
	if err := errors.Join(err, json.Unmarshal(saved, &report)); err != nil || report.ID == "" || !report.Metadata.Forced {
		t.Fatalf("%v: %s", err, saved)
	}
	expect("root", "", execute, cli.ExitOK, "recovery "+report.ID)
	expect("root", "", execute+" --user root --password-file "+in("password"), cli.ExitRefused, "no password or token")
	c.Eventually("an audit event", func() error {
		if log, _ := os.ReadFile(in("audit-1")); !strings.Contains(string(log), report.ID) {
			return fmt.Errorf("not in %s", log)
		}
		return nil
	})
	expect("root", "three\n", "produce orders", cli.ExitOK, "")
	expect("root", "", "consume orders --until count:3", cli.ExitOK, "one two three")
	expect("root", "", "topic create payments", cli.ExitOK, "")

	c.Launch(2)
	select {
	case err = <-c.Broker(2).Failed():
	case <-time.After(brokertest.Patience):
	}
	if !errors.Is(err, metadata.ErrDeclaredLost) {
		t.Fatalf("a lost broker has returned: %v", err)
	}
	c.Crash(2)
	for _, id := range []api.BrokerID{2, 3} {
		if err := os.RemoveAll(c.Node(id).Dir); err != nil {
			t.Fatal(err)
		}
		c.Launch(id)
	}
	await("cluster status --check", cli.ExitOK, "retention is paused")
	expect("root", "", "backup resume-retention --yes", cli.ExitOK, "")
	if err := try("root", "", "cluster status --check", cli.ExitOK, "retention is paused"); err == nil {
		t.Error("retention is still paused")
	}
}
