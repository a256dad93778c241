package main

import (
	"bytes"
	"encoding/json"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/benchcmd"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/flagrules"
)

// applyRules does everything that precedes a command's own work.
func applyRules(t *testing.T, line string) (_ *cobra.Command, warnings string, _ error) {
	t.Helper()
	var stderr bytes.Buffer
	root := rootCommand(&cli.App{Stdout: io.Discard, Stderr: &stderr})
	cmd, rest, err := root.Find(strings.Fields(line))
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.ParseFlags(rest); err != nil {
		t.Fatal(err)
	}
	err = root.PersistentPreRunE(cmd, cmd.Flags().Args())
	return cmd, stderr.String(), err
}

func TestFlagRulesAcceptDefaults(t *testing.T) {
	for _, name := range flagrules.Commands() {
		cmd, warnings, err := applyRules(t, name)
		if cmd.CommandPath() != "flotilla "+name || warnings != "" || err != nil {
			t.Errorf("%s is %s: %q, %v", name, cmd.CommandPath(), warnings, err)
		}
	}
}

func TestFlagRulesRefuse(t *testing.T) {
	for line, want := range map[string]string{
		"consume x --commit-interval 1s":                       "without --group",
		"consume x --readable --decode=false":                  "--readable has no effect",
		"top --every 1s":                                       "one snapshot",
		"topic alter x --set flush=os --unset flush":           "both --set and --unset",
		"cluster settings --set a=1 --unset a":                 "both --set and --unset",
		"queue create x --lock 1m --set queue.lock.ms=5":       "the same setting",
		"queue create x --dead-letter none --max-deliveries 3": "until they are accepted",
		"queue create x --set queue=false":                     "flotilla topic create",
		"queue receive x --concurrency 4":                      "without a program",
		"queue subscribe x y --filter a --set queue.filter=b":  "the same setting",
		"queue redrive x --to y --allow z":                     "--allow has no effect",
		"mirror create x --source-mechanism PLAIN":             "without --source-user",
		"mirror promote x --reverse-mechanism PLAIN":           "without --reverse-user",
	} {
		if _, _, err := applyRules(t, line); cli.ExitCode(err) != cli.ExitUsage || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", line, err, want)
		}
	}
}

func TestFlagRulesWarn(t *testing.T) {
	for line, want := range map[string]string{
		"broker --mqtt-origins *":                               "--mqtt-origins has no effect without --mqtt-addr",
		"broker --mqtt-origins * --mqtt-addr :1883":             "",
		"broker --tls-mode require --log-format json":           `{"warning":"--tls-mode has no effect`,
		"broker --tls-mode require --tls-dir d":                 "",
		"health --user ada":                                     "needs no login",
		"health --tls-dir d --timeout 1s":                       "",
		"backup list --object-store file:///d --user ada":       "--user has no effect with --object-store",
		"backup verify x --object-store file:///d --timeout 1s": "--timeout has no effect",
		"backup list --user ada":                                "",
		"dev --tls-dir d":                                       "--secure",
		"kafka-check x --user ada":                              "--command-config",
		"profile add x --brokers 127.0.0.1:1":                   "",
	} {
		_, warnings, err := applyRules(t, line)
		if err != nil || !strings.Contains(warnings, want) || want == "" && warnings != "" {
			t.Errorf("%s: %q, %v, want %q", line, warnings, err, want)
		}
	}
}

func TestFlagRulesDropDefaults(t *testing.T) {
	for _, c := range []struct{ key, value, line, want string }{
		{"consume.commit-interval", "1s", "consume x", "5s"},
		{"consume.commit-interval", "1s", "consume x --group g", "1s"},
		{"consume.strategy", "range", "consume x", ""},
		{"consume.partitions", "1", "consume x --group g", "[]"},
		{"consume.group", "g", "consume x --partitions 1", ""},
		{"consume.group", "g", "consume x --commit-interval 1s", "g"},
		{"consume.count", "9", "consume x --until count:3", "0"},
		{"consume.until", "count:9", "consume x --count 3", "forever"},
		{"consume.format", "%k", "consume x -o json", ""},
		{"output", "json", "consume x --format %k", "text"},
		{"output", "raw", "topic list", "text"},
		{"output", "raw", "consume x", "raw"},
		{"get.count", "3", "get x k", "0"},
		{"top.every", "1s", "top", "2s"},
		{"queue.receive.concurrency", "4", "queue receive x", "1"},
		{"queue.receive.wait", "5s", "queue receive x -- cat", "0s"},
		{"queue.create.lock", "1m", "queue create x --set queue.lock.ms=5000", "30s"},
		{"queue.subscribe.from", "latest", "queue subscribe x y", "earliest"},
		{"routing.preview.vhost", "shop", "routing preview --topic x", ""},
		{"routing.preview.key", "k", "routing preview --mqtt-topic x", ""},
		{"routing.preview.topic", "t", "routing preview --exchange x", ""},
		{"mirror.promote.reverse-user", "ada", "mirror promote x --force", ""},
		{"bench.produce.duration", "1s", "bench produce --records 5", "10s"},
		{"tls-dir", "d", "dev", "d"},
	} {
		check := func(t *testing.T) {
			cmd, warnings, err := applyRules(t, c.line)
			got := cmd.Flag(c.key[strings.LastIndex(c.key, ".")+1:]).Value.String()
			if got != c.want || warnings != "" || err != nil {
				t.Errorf("%s: got %q, want %q: %q, %v", c.line, got, c.want, warnings, err)
			}
		}
		t.Run(c.key+" in the environment", func(t *testing.T) {
			t.Setenv(cli.EnvName(c.key), c.value)
			check(t)
		})
		t.Run(c.key+" in a file", func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "flotilla.toml")
			write(t, file, c.key+" = '"+c.value+"'")
			t.Setenv(cli.EnvConfig, file)
			check(t)
		})
	}
}

func TestBenchFlagsTakeEffect(t *testing.T) {
	d := startDev(t, t.TempDir())
	bench := func(line string) result {
		return runCLI(t, "", append(strings.Fields("bench "+line), "-o", "json", "--brokers", d.grpc)...)
	}
	for _, c := range []struct {
		line    string
		records int64
	}{
		{"produce b --partitions 1 --set retention.ms=1d --keep --records 20", 20},
		{"produce b --partitions 1 --set retention.ms=1d --records 50 --rate 100 --duration 95ms", 10},
		{"consume b --records 3", 3},
	} {
		var report benchcmd.BenchReport
		got := bench(c.line)
		if err := json.Unmarshal([]byte(got.stdout), &report); err != nil || report.Records != c.records {
			t.Fatalf("%s: %+v, want %d records", c.line, got, c.records)
		}
	}
	for _, flag := range []string{"--partitions 2", "--replication-factor 1", "--set flush=os"} {
		got := bench("produce b --records 1 " + flag)
		if got.code != cli.ExitUsage || !strings.Contains(got.stderr, "exists with another value") {
			t.Errorf("%s: %+v", flag, got)
		}
	}
}
