package main

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/scripts/ports"
)

// answersEarly runs a command that must end by itself, long before its --timeout.
func answersEarly(t *testing.T, code int, args, says string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	var stderr syncBuffer
	began := time.Now()
	got := run(ctx, strings.Fields(args+" --timeout 10m"), strings.NewReader("hello\n"), io.Discard, &stderr)
	t.Logf("after %s: %s", time.Since(began).Round(time.Millisecond), stderr.String())
	if got != code || ctx.Err() != nil || !strings.Contains(stderr.String(), says) {
		t.Errorf("%s: exit code %d, want %d and %q; %v", args, got, code, says, ctx.Err())
	}
}

func TestFirstMistakesOnSecuredCluster(t *testing.T) {
	dir, trust := t.TempDir(), t.TempDir()
	d := startDev(t, dir, "--secure")
	t.Setenv("FLOTILLA_BROKERS", d.grpc)
	ca, err := os.ReadFile(filepath.Join(dir, "clients", "ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	password := filepath.Join(trust, "password")
	write(t, filepath.Join(trust, "ca.crt"), string(ca))
	write(t, password, "hello\n")
	login, tlsDir := " --user alice --password-file "+password, " --tls-dir "+trust

	for _, args := range []string{"topic list", "produce jobs", "consume jobs", "queue receive jobs", "cluster status"} {
		answersEarly(t, cli.ExitUnavailable, args, "requires TLS: pass --tls-dir")
	}
	if got := runCLI(t, "", "health"); got.code != cli.ExitUnhealthy || !strings.Contains(got.stdout, "--tls-dir") {
		t.Errorf("health: %+v", got)
	}
	answersEarly(t, cli.ExitUnavailable, "topic list --tls-dir "+t.TempDir(), "--tls-dir has the cluster's ca.crt")
	answersEarly(t, cli.ExitUnavailable, "topic list --brokers "+d.kafka+tlsDir, "Kafka listener: --brokers")
	answersEarly(t, cli.ExitUsage, "topic list"+login, "pass --tls-dir")
	answersEarly(t, cli.ExitUsage, "topic list --user alice"+tlsDir, "needs --password-file")
	answersEarly(t, cli.ExitUsage, "topic list --password-file "+password+tlsDir, "needs --user")
	answersEarly(t, cli.ExitUsage, "topic list"+tlsDir+login+".missing", "--password-file")
	answersEarly(t, cli.ExitRefused, "topic list"+tlsDir, "pass --user")
	answersEarly(t, cli.ExitRefused, "consume jobs"+tlsDir+login, "check --user and --password-file")
	answersEarly(t, cli.ExitRefused, "topic list --token-file "+password+tlsDir, "check --token-file")

	for _, args := range []string{"queue create jobs", "queue send jobs", "user set alice",
		"acl create --principal User:alice --operation describe --topic jobs"} {
		answersEarly(t, cli.ExitOK, args+" --tls-dir "+filepath.Join(dir, "clients"), "")
	}
	for _, args := range []string{"produce jobs", "consume jobs", "consume jobs -g g", "queue send jobs",
		"queue receive jobs", "queue peek jobs", "queue purge jobs -y", "topic delete jobs -y", "topic create other",
		"group delete g -y", "txn abort x -y", "user list", "acl delete --topic jobs", "cluster rebalance"} {
		answersEarly(t, cli.ExitRefused, args+tlsDir+login, "NOT_AUTHORIZED")
	}
}

func TestFirstMistakesWithAddresses(t *testing.T) {
	d := startDev(t, t.TempDir())
	const list = "topic list --brokers "
	answersEarly(t, cli.ExitUnavailable, list+d.grpc+" --tls-dir "+t.TempDir(), "leave out --tls-dir")
	answersEarly(t, cli.ExitUnavailable, list+d.kafka, "Kafka listener: --brokers")
	answersEarly(t, cli.ExitUnavailable, list+d.console, "another protocol: --brokers")
	for _, addr := range []string{"127.0.0.1", "http://127.0.0.1:7070", "127.0.0.1:70700"} {
		answersEarly(t, cli.ExitUsage, list+addr, "--brokers")
	}
	answersEarly(t, cli.ExitOK, list+d.kafka+","+d.grpc, "")

	broker, _, _ := strings.Cut(d.grpc, ",")
	t.Run("the port opens late", func(t *testing.T) { testLateBroker(t, broker, d.kafka, false) })
	t.Run("a proxy closes connections at first", func(t *testing.T) { testLateBroker(t, broker, d.kafka, true) })
}

// onWrite is a writer that calls a function.
type onWrite func(text string)

func (f onWrite) Write(p []byte) (int, error) {
	f(string(p))
	return len(p), nil
}

// testLateBroker lets a command reach the broker only after it has said why it waits. The wrong addresses beside that
// of the broker must not end the wait.
func testLateBroker(t *testing.T, broker, wrong string, proxied bool) {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	starting, started := context.WithCancel(ctx)
	defer started()
	addr := ports.For(t)
	wg.Go(func() {
		if !proxied {
			<-starting.Done()
		}
		ln, err := net.Listen("tcp", addr)
		if err != nil {
			t.Error(err)
			return
		}
		context.AfterFunc(ctx, func() { _ = ln.Close() })
		for {
			in, err := ln.Accept()
			if err != nil {
				return
			}
			wg.Go(func() {
				defer in.Close()
				if starting.Err() != nil {
					relayTo(broker, in)
				}
			})
		}
	})
	stderr := onWrite(func(text string) {
		if !strings.HasPrefix(text, "flotilla: waiting: ") || !strings.Contains(text, "--brokers") {
			t.Errorf("standard error: %s", text)
		}
		started()
	})
	args := []string{"topic", "list", "--brokers", addr + "," + wrong}
	if code := run(ctx, args, strings.NewReader(""), io.Discard, stderr); code != cli.ExitOK {
		t.Errorf("exit code %d", code)
	}
}

// relayTo connects in with addr until the client closes it.
func relayTo(addr string, in net.Conn) {
	out, err := net.Dial("tcp", addr)
	if err != nil {
		return
	}
	var wg sync.WaitGroup
	wg.Go(func() { _, _ = io.Copy(in, out) })
	_, _ = io.Copy(out, in)
	_ = out.Close()
	wg.Wait()
}
