package main

import (
	"io"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// ownProfiles gives a test the profiles prod, which is current and has a password, and test.
func ownProfiles(t *testing.T) cli.ProfileStore {
	t.Helper()
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	store, err := cli.OpenProfiles()
	if err != nil {
		t.Fatal(err)
	}
	expectProfile(t, cli.ExitOK, "added profile prod",
		"profile add prod --brokers 127.0.0.1:1 --tls-dir . --user 007 --password-stdin --use")
	expectProfile(t, cli.ExitOK, "added profile test", "profile add test --brokers 127.0.0.1:2")
	return store
}

func expectProfile(t *testing.T, code int, says, args string) {
	t.Helper()
	got := runCLI(t, "hunter2\n", strings.Fields(args)...)
	if text := got.stdout + got.stderr; got.code != code || !strings.Contains(text, says) ||
		strings.Contains(text, "hunter2") {
		t.Errorf("%s: want code %d and %q without the password: %+v", args, code, says, got)
	}
}

// connectionOf returns the settings with which a command would connect. The command does not run.
func connectionOf(t *testing.T, args string) (client.Settings, error) {
	t.Helper()
	a := &cli.App{Stdout: io.Discard, Stderr: io.Discard}
	root := rootCommand(a)
	cmd, _, err := root.Find(strings.Fields(args))
	if err != nil {
		t.Fatal(err)
	}
	cmd.RunE = func(*cobra.Command, []string) error { return nil }
	root.SetArgs(strings.Fields(args))
	err = root.Execute()
	return a.Settings(), err
}

func TestProfilePrecedence(t *testing.T) {
	store := ownProfiles(t)
	here, err := filepath.Abs(".")
	if err != nil {
		t.Fatal(err)
	}
	plain := func(addr string) client.Settings {
		return client.Settings{Brokers: []string{addr}, Timeout: 30 * time.Second}
	}
	prod := func(addr string) client.Settings {
		s := plain(addr)
		s.TLSDir, s.User, s.PasswordFile = here, "007", store.PasswordPath("prod")
		return s
	}
	bob := prod("127.0.0.1:1")
	bob.User, bob.PasswordFile = "bob", ""
	for _, c := range []struct {
		variable, value, args string
		want                  client.Settings
	}{
		{"PROFILE", "", "topic list", prod("127.0.0.1:1")},
		{"PROFILE", "test", "topic list", plain("127.0.0.1:2")},
		{"PROFILE", "test", "topic list --profile prod", prod("127.0.0.1:1")},
		{"PROFILE", "", "topic list --user bob", bob},
		{"PROFILE", "", "topic list --brokers 127.0.0.1:3", plain("127.0.0.1:3")},
		{"PROFILE", "prod", "topic list --brokers 127.0.0.1:3", plain("127.0.0.1:3")},
		{"BROKERS", "127.0.0.1:3", "topic list", plain("127.0.0.1:3")},
		{"PROFILE", "", "topic list --profile prod --brokers 127.0.0.1:3", prod("127.0.0.1:3")},
		{"PROFILE", "test", "cluster diagnose --profile 1s", plain("127.0.0.1:2")},
		{"PROFILE", "", "cluster diagnose --profile test", plain("127.0.0.1:2")},
		{"PROFILE", "missing", "dev", plain("127.0.0.1:7070")},
		{"PROFILE", "prod", "broker", plain("127.0.0.1:7070")},
		{"PROFILE", "missing", "kafka-check 127.0.0.1:3", plain("127.0.0.1:7070")},
	} {
		t.Run(c.args, func(t *testing.T) {
			t.Setenv(cli.EnvPrefix+c.variable, c.value)
			if got, err := connectionOf(t, c.args); err != nil || !reflect.DeepEqual(got, c.want) {
				t.Errorf("with %s=%s: %+v, %v", c.variable, c.value, got, err)
			}
		})
	}
	for _, flag := range []string{"user", "password-file", "token-file"} {
		t.Run("login in "+cli.EnvName(flag), func(t *testing.T) {
			t.Setenv(cli.EnvName(flag), "other")
			if _, err := connectionOf(t, "topic list"); err == nil || !strings.Contains(err.Error(), "--profile prod") {
				t.Errorf("the current profile takes a login that may be another cluster's: %v", err)
			}
			if _, err := connectionOf(t, "topic list --profile prod"); err != nil {
				t.Errorf("with a named profile: %v", err)
			}
		})
	}
	t.Setenv("FLOTILLA_BROKERS", "127.0.0.1:3")
	expectProfile(t, cli.ExitUsage, "also names brokers", "topic list --profile prod")
}

func TestProfileCommands(t *testing.T) {
	store := ownProfiles(t)
	for _, path := range []string{store.Path("prod"), store.PasswordPath("prod")} {
		if info, err := os.Stat(path); err != nil || runtime.GOOS != "windows" && info.Mode().Perm() != 0o600 {
			t.Errorf("%s: %v, %v", path, info, err)
		}
	}
	expectProfile(t, cli.ExitOK, "prod.password", "profile show")
	expectProfile(t, cli.ExitOK, `"name":"prod","current":true`, "profile list -o json")
	expectProfile(t, cli.ExitOK, "prod\n", "__complete topic list --profile p")
	expectProfile(t, cli.ExitUsage, "all its records (profile prod), pass --yes", "topic delete orders")
	expectProfile(t, cli.ExitUsage, "did you mean prod?", "topic list --profile prd")
	expectProfile(t, cli.ExitUsage, "--profile is empty", "topic list --profile=")
	expectProfile(t, cli.ExitUsage, "not a profile name", "profile delete ../prod")
	expectProfile(t, cli.ExitUsage, "needs --brokers", "profile add other")
	expectProfile(t, cli.ExitRefused, "already exists", "profile add prod --brokers 127.0.0.1:3")
	expectProfile(t, cli.ExitOK, "prod -> test", "profile use test")
	expectProfile(t, cli.ExitOK, "nothing changed", "profile use test")
	expectProfile(t, cli.ExitOK, "no current profile", "profile delete test")
	expectProfile(t, cli.ExitNotFound, "no profile is selected", "profile show")
	expectProfile(t, cli.ExitOK, "replaced profile prod", "profile add prod --brokers 127.0.0.1:3 --replace")
	if files, err := os.ReadDir(string(store)); err != nil || len(files) != 1 {
		t.Errorf("only prod.yaml is to remain: %v, %v", files, err)
	}
}

func TestEditedProfiles(t *testing.T) {
	store := ownProfiles(t)
	write(t, store.Path("prod"), cli.ByteOrderMark+"# edited\r\nbrokers: 127.0.0.1:1, 127.0.0.1:2\r\n")
	expectProfile(t, cli.ExitOK, "127.0.0.1:1,127.0.0.1:2", "profile show")
	for content, says := range map[string]string{
		"":                                  "no brokers",
		"brokers: [a:1":                     "prod.yaml",
		"brokers: a":                        "not host:port",
		"brokers: a:1\ntls-dir: ~/certs":    "not an absolute path",
		"brokers: a:1\npassword: hunter2":   `unknown key "password"`,
		"brokers: a:1\ntls_dir: /etc/certs": "did you mean tls-dir?",
	} {
		write(t, store.Path("prod"), content)
		expectProfile(t, cli.ExitUsage, says, "topic delete orders")
		expectProfile(t, cli.ExitUsage, says, "profile add prod --brokers 127.0.0.1:1 --replace")
		expectProfile(t, cli.ExitOK, says, "profile list")
		expectProfile(t, cli.ExitOK, "flotilla", "version")
		if got, err := os.ReadFile(store.Path("prod")); err != nil || string(got) != content {
			t.Errorf("%q became %q, %v", content, got, err)
		}
	}
}
