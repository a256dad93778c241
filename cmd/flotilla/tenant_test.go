package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func TestTenantCommands(t *testing.T) {
	dir := t.TempDir()
	defer startDev(t, dir, "--secure").stop(t)
	password := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(password, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	alice, config := " --user alice@acme --password-file "+password, filepath.Join(dir, "clients", "flotilla.yaml")
	for _, step := range []struct {
		args     string
		succeeds bool
		want     string
	}{
		{"tenant create Acme", false, "invalid tenant name"},
		{"tenant create acme --connections -1", false, "negative"},
		{"tenant create acme --no-password", false, "requires --admin"},
		{"tenant create acme --admin alice --partitions 5 --stored-bytes 1MiB", true, "partitions: 5\n  stored-bytes: 1MiB"},
		{"tenant create acme", false, "exists"},
		{"tenant alter acme", false, "name a limit"},
		{"tenant alter acme --stored-bytes 0 --admin bob --no-password", true, "alice -> alice, bob"},
		{"topic create orders --partitions 2" + alice, true, "orders"},
		{"tenant list" + alice, false, "not available"},
		{"cluster status" + alice, true, "1 topic"},
		{"tenant list", true, "2 of 5"},
		{"tenant describe acme -o json", true, `"acme.`},
		{"tenant delete acme --yes", false, "force"},
		{"tenant delete acme --force", false, "--yes"},
		{"tenant delete acme --force --yes", true, "deleted"},
		{"tenant describe acme", false, "no tenant"},
	} {
		got := runCLI(t, "secret\n", append(strings.Fields(step.args), "--config", config)...)
		if (got.code == cli.ExitOK) != step.succeeds || !strings.Contains(got.stdout+got.stderr, step.want) {
			t.Errorf("%s: want %q: %+v", step.args, step.want, got)
		}
		if step.succeeds && strings.Contains(got.stdout, "not available") {
			t.Errorf("%s: %s", step.args, got.stdout)
		}
	}
}
