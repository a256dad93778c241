package main

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func TestPlaintextLogin(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	dir := t.TempDir()
	d := startDev(t, dir, "--secure", "--plaintext-listeners", "grpc=127.0.0.1")
	defer d.stop(t)
	right, wrong := filepath.Join(dir, "right"), filepath.Join(dir, "wrong")
	write(t, right, "hello\n")
	write(t, wrong, "guess\n")
	at := " --brokers " + d.grpc
	login := at + " --user admin --password-file "
	broker := "broker --id 1 --data-dir " + dir + " --advertise-host 127.0.0.1 --plaintext-listeners "
	for _, step := range []struct {
		code        int
		args, shows string
	}{
		{cli.ExitOK, "user set admin --tls-dir " + filepath.Join(dir, "clients") + at, ""},
		{cli.ExitRefused, "topic list" + at, "authentication required"},
		{cli.ExitUsage, "topic list" + login + right, "--plaintext-login"},
		{cli.ExitUsage, "topic list --token-file " + right + at, "--plaintext-login"},
		{cli.ExitRefused, "topic list --plaintext-login" + login + wrong, "check --user"},
		{cli.ExitUnavailable, "topic list --plaintext-login --tls-dir " + t.TempDir() + login + right, "not trusted"},
		{cli.ExitOK, "connection list --plaintext-login" + login + right, `admin .* none `},
		{cli.ExitOK, "profile add mesh --use --plaintext-login" + login + right, ""},
		{cli.ExitOK, "connection list -o json", `"encryption": ?"none"`},
		{cli.ExitOK, "connection list", `admin .* tls `},
		{cli.ExitUsage, "topic list" + login + right, "--plaintext-login"}, // --brokers leaves the profile out
		{cli.ExitUsage, "dev --plaintext-listeners kafka --dir " + dir, "needs --secure"},
		{cli.ExitUsage, broker + "kafka", "need a secured cluster"},
		{cli.ExitUsage, broker + "peer --tls-dir d", "listeners: grpc, kafka, console"},
		{cli.ExitUsage, broker + "console --console off --tls-dir d", "not one of the enabled"},
		{cli.ExitUsage, broker + "kafka= --tls-dir d", "neither an IP address"},
	} {
		got := runCLI(t, "hello\n", strings.Fields(step.args)...)
		if got.code != step.code || !regexp.MustCompile(step.shows).MatchString(got.stdout+got.stderr) {
			t.Errorf("%s: %+v; want code %d and %q", step.args, got, step.code, step.shows)
		}
	}
	if c, err := client.New(strings.Split(d.grpc, ","), client.WithUser("admin", "hello")); err == nil {
		_ = c.Close()
		t.Error("the Go client sends a password without TLS and without WithPlaintextLogin")
	}
}
