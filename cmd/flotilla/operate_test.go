package main

import (
	"html"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// TestOperating alters settings while brokers run, and gives a partition back to its preferred leader.
func TestOperating(t *testing.T) {
	d := startDev(t, t.TempDir())
	expect := func(want string, args ...string) {
		t.Helper()
		if got := runCLI(t, "", append(args, "--brokers", d.grpc)...); got.code != cli.ExitOK ||
			!strings.Contains(got.stdout, want) {
			t.Fatalf("%v: %q is not in %+v", args, want, got)
		}
	}
	expect(`"key":"num.partitions","value":"5","source":"all-brokers"`, "cluster", "settings", "--set", "num.partitions=5",
		"-o", "json")
	expect("broker 2\n", "cluster", "settings", "--broker", "2")
	expect(`"key":"num.partitions","value":"6","source":"one-broker"`, "cluster", "settings", "--broker", "2", "--set",
		"num.partitions=6", "-o", "json")
	expect(`"key":"num.partitions","value":"5","source":"all-brokers"`,
		"cluster", "settings", "--broker", "3", "-o", "json")
	expect(`"key":"num.partitions","value":"5","source":"all-brokers"`, "cluster", "settings", "--broker", "2", "--unset",
		"num.partitions", "-o", "json")
	for _, wrong := range []struct {
		args []string
		code int
	}{
		{[]string{"--broker", "9"}, cli.ExitNotFound}, {[]string{"--set", "num.partitions=many"}, cli.ExitUsage},
		{[]string{"--set", "broker.id=7"}, cli.ExitUsage}, {[]string{"--broker", "-1"}, cli.ExitUsage},
	} {
		args := append([]string{"cluster", "settings", "--brokers", d.grpc}, wrong.args...)
		if got := runCLI(t, "", args...); got.code != wrong.code {
			t.Errorf("%v: %+v", args, got)
		}
	}

	expect("", "cluster", "settings", "--set", "auto.leader.rebalance.enable=false") // so that nobody else elects
	expect("", "topic", "create", "orders", "--partitions", "1", "--replication-factor", "3")
	for _, order := range []string{"1,2,3", "2,3,1"} { // at least one of them is led by another broker at first
		expect("", "topic", "reassign", "orders/0="+order)
		led := `"partition":0,"leader":` + order[:1]
		for end := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
			elected := runCLI(t, "", "cluster", "elect-leaders", "orders/0", "--brokers", d.grpc)
			seen := runCLI(t, "", "topic", "describe", "orders", "-o", "json", "--brokers", d.grpc)
			if elected.code == cli.ExitOK && strings.Contains(seen.stdout, led) {
				break
			}
			if elected.code != cli.ExitOK && elected.code != cli.ExitUnavailable || time.Now().After(end) {
				t.Fatalf("%s: %+v", order, elected)
			}
		}
	}
	expect("nothing to do", "cluster", "elect-leaders")
	checkWarningOfTwoReplicas(t, d.grpc)
	d.stop(t)
}

// checkWarningOfTwoReplicas also requires that standard output, which scripts read, has no warning.
func checkWarningOfTwoReplicas(t *testing.T, brokers string) {
	const warning = "tolerates no broker failure"
	for _, factor := range []string{"1", "2", "3"} {
		for _, command := range []string{"topic create tN -p 1 -r N --dry-run", "topic create tN -p 1 -r N",
			"topic describe tN", "topic describe tN -o json", "queue create qN --partitions 1 --replication-factor N"} {
			args := strings.Fields(strings.ReplaceAll(command, "N", factor))
			got := runCLI(t, "", append(args, "--brokers", brokers)...)
			warned := strings.Contains(got.stderr, warning)
			if got.code != cli.ExitOK || warned != (factor == "2") || strings.Contains(got.stdout, warning) {
				t.Errorf("%v: %+v", args, got)
			}
		}
	}
}

var (
	namedPage    = regexp.MustCompile(`href="(/[^"]*)"`)
	namedCommand = regexp.MustCompile(`<p class="command"><span>[^<]*</span><code>flotilla ([^<]+)</code>`)
)

// TestConsoleNamesCommands: each page of the console, and each of its actions, names a command that exists.
func TestConsoleNamesCommands(t *testing.T) {
	d := startDev(t, t.TempDir())
	addr, _, _ := strings.Cut(d.console, ",")
	seen, todo := map[string]bool{}, []string{"/"}
	for len(todo) > 0 {
		path := todo[0]
		if todo = todo[1:]; seen[path] || strings.HasPrefix(path, "/static/") {
			continue
		}
		seen[path] = true
		resp, err := http.Get("http://" + addr + path)
		if err != nil {
			t.Fatal(err)
		}
		b, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if err != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("%s: %s, %v", path, resp.Status, err)
		}
		for _, link := range namedPage.FindAllStringSubmatch(string(b), -1) {
			todo = append(todo, html.UnescapeString(link[1]))
		}
		command := namedCommand.FindStringSubmatch(string(b))
		if command == nil && path != "/records" { // where a topic has to be chosen first
			t.Errorf("%s names no command", path)
			continue
		}
		if command == nil {
			continue
		}
		args := strings.Fields(html.UnescapeString(command[1]))
		if got := runCLI(t, "", append(args, "--help")...); got.code != cli.ExitOK ||
			!strings.Contains(got.stdout, "Usage:") {
			t.Errorf("%s names %q: %+v", path, args, got)
		}
	}
	if len(seen) < 20 {
		t.Errorf("only these pages were found: %v", seen)
	}
	d.stop(t)
}
