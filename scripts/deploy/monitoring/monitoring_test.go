// Package monitoring tests the rules and the dashboard beside it: by themselves, and with a real Prometheus that
// watches brokers of which one dies.
package monitoring

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/ports"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

// patience bounds all waiting. It is no measurement.
const patience = 2 * time.Minute

var (
	alertName = regexp.MustCompile(`- alert: (\w+)`)
	runbook   = regexp.MustCompile(`runbook_url: https://github.com/flotilla-log/flotilla/blob/main/(\S+)#(\S+)`)
	waiting   = regexp.MustCompile(`(?m)^ +for: .*\n`)
)

func text(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// TestAlertsLinkToAdvice: each alert links to a heading that exists, and each piece of advice is for an alert.
func TestAlertsLinkToAdvice(t *testing.T) {
	rules := text(t, "alerts.yml")
	alerts, links := alertName.FindAllStringSubmatch(rules, -1), runbook.FindAllStringSubmatch(rules, -1)
	if len(alerts) == 0 || len(alerts) != len(links) {
		t.Fatalf("%d alerts have %d links", len(alerts), len(links))
	}
	advice := strings.Count(text(t, "../../../docs/operating/alerts.md"), "\n### Flotilla")
	for i, l := range links {
		heading := "\n### " + alerts[i][1] + "\n"
		if l[2] != strings.ToLower(alerts[i][1]) || !strings.Contains(text(t, filepath.Join("../../..", l[1])), heading) {
			t.Errorf("%s links to %s#%s, which is not about it", alerts[i][1], l[1], l[2])
		}
	}
	if advice != len(alerts) {
		t.Errorf("there is advice for %d alerts, and there are %d", advice, len(alerts))
	}
}

// program finds a program, or skips the test. 'make test-monitoring' says what it needs.
func program(t *testing.T, name string) string {
	t.Helper()
	if os.Getenv("FLOTILLA_BINARY") == "" {
		t.Skip("'make test-monitoring' runs this")
	}
	path, err := exec.LookPath(name)
	if err != nil {
		t.Skipf("%v: install Prometheus (Debian's package prometheus)", err)
	}
	return path
}

func TestRules(t *testing.T) {
	if out, err := exec.Command(program(t, "promtool"), "test", "rules", "alerts_test.yml").CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

// eventually tries until there is no error.
func eventually(t *testing.T, what string, try func() error) {
	t.Helper()
	err := errors.New("not tried")
	for end := time.Now().Add(patience); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		if err = try(); err == nil {
			return
		}
	}
	t.Fatalf("%s: %v", what, err)
}

// prometheus is a running one.
type prometheus struct {
	t   *testing.T
	url string
}

// watch starts a Prometheus that looks at brokers each second. It has the rules as they are, except that alerts do not
// wait before they fire.
func watch(t *testing.T, targets []string) *prometheus {
	t.Helper()
	binary, dir := program(t, "prometheus"), t.TempDir()
	quoted, _ := json.Marshal(targets)
	for name, content := range map[string]string{
		"alerts.yml": waiting.ReplaceAllString(text(t, "alerts.yml"), ""), "recording.yml": text(t, "recording.yml"),
		"prometheus.yml": fmt.Sprintf(`
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [alerts.yml, recording.yml]
scrape_configs:
  - job_name: flotilla
    static_configs: [{targets: %s}]
`, quoted),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	addr := ports.For(t)
	cmd := exec.Command(binary, "--config.file="+filepath.Join(dir, "prometheus.yml"),
		"--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address="+addr, "--log.level=warn")
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Signal(os.Interrupt)
		_ = cmd.Wait()
	})
	return &prometheus{t, "http://" + addr + "/api/v1/"}
}

// ask calls Prometheus' API. A data of nil is not decoded.
func (p *prometheus) ask(path string, data any) error {
	resp, err := http.Get(p.url + path)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	answer := struct {
		Data  any    `json:"data"`
		Error string `json:"error"`
	}{Data: data}
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil {
		return err
	}
	if answer.Error != "" {
		return fmt.Errorf("%s: %s", path, answer.Error)
	}
	return nil
}

// fires waits until these alerts fire, in the order of their names, and no others.
func (p *prometheus) fires(names ...string) {
	p.t.Helper()
	eventually(p.t, fmt.Sprintf("%q fire", names), func() error {
		var rules struct {
			Groups []struct {
				Rules []struct {
					Name, Health, LastError, State string
					Alerts                         []struct{ Annotations map[string]string }
				}
			}
		}
		if err := p.ask("rules", &rules); err != nil {
			return err
		}
		var firing []string
		for _, g := range rules.Groups {
			for _, r := range g.Rules {
				if r.Health != "ok" {
					return fmt.Errorf("%s: %s %s", r.Name, r.Health, r.LastError)
				}
				if r.State == "firing" && r.Name != "FlotillaDiskSlow" { // that is for this machine's disk to say
					firing = append(firing, r.Name)
				}
			}
		}
		if slices.Sort(firing); len(firing) == 0 && len(names) == 0 || slices.Equal(firing, names) {
			return nil
		}
		return fmt.Errorf("those that fire are %q", firing)
	})
}

// expressions are what the panels of a dashboard ask for.
func expressions(panel any) (out []string) {
	switch v := panel.(type) {
	case []any:
		for _, one := range v {
			out = append(out, expressions(one)...)
		}
	case map[string]any:
		for name, one := range v {
			if expr, ok := one.(string); ok && name == "expr" {
				out = append(out, expr)
			}
			out = append(out, expressions(one)...)
		}
	}
	return out
}

// TestRealPrometheus has a Prometheus watch three brokers. The dashboard shows something everywhere, a healthy cluster
// is quiet, and when a broker dies, the alerts about that fire until it is back.
func TestRealPrometheus(t *testing.T) {
	program(t, "prometheus")
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	binary := cmp.Or(os.Getenv("FLOTILLA_BINARY"), "../../../bin/flotilla")
	brokers, cl, err := procs.Serve(ctx, procs.Config{Binary: binary, Brokers: 3, Metrics: true})
	if err != nil {
		t.Fatalf("%v: 'make build' makes the binary", err)
	}
	defer func() {
		if err := errors.Join(cl.Close(), brokers.Close()); err != nil {
			t.Error(err)
		}
	}()
	// With one replica each, one of these partitions goes with each broker.
	if _, err := cl.Admin().CreateTopic(ctx,
		client.TopicSpec{Name: "orders", Partitions: 3, ReplicationFactor: 1}); err != nil {
		t.Fatal(err)
	}
	if _, err := cl.Admin().CreateTopic(ctx, client.TopicSpec{Name: "safe", Partitions: 3}); err != nil {
		t.Fatal(err)
	}
	if _, err := cl.Admin().CreateTopic(ctx,
		client.TopicSpec{Name: "jobs", Partitions: 1, Settings: map[string]string{"queue": "true"}}); err != nil {
		t.Fatal(err)
	}
	stop := traffic(t, cl)
	p := watch(t, []string{brokers.MetricsAddr(0), brokers.MetricsAddr(1), brokers.MetricsAddr(2)})
	p.fires()

	var dashboard any
	if err := json.Unmarshal([]byte(text(t, "dashboard.json")), &dashboard); err != nil {
		t.Fatal(err)
	}
	list := expressions(dashboard)
	if len(list) < 10 {
		t.Errorf("the dashboard asks for %d things only", len(list))
	}
	for _, expr := range list {
		expr = strings.NewReplacer("$job", "flotilla", "$__rate_interval", "10s").Replace(expr)
		eventually(t, expr, func() error {
			var found struct{ Result []any }
			if err := p.ask("query?query="+url.QueryEscape(expr), &found); err != nil {
				return err
			}
			if len(found.Result) == 0 {
				return errors.New("nothing is shown")
			}
			return nil
		})
	}
	stop()

	brokers.Kill(2)
	p.fires("FlotillaBrokerAway", "FlotillaPartitionsOffline", "FlotillaQuorumLost", "FlotillaUnderReplicated")
	if err := brokers.Start(ctx, 2); err != nil {
		t.Fatal(err)
	}
	p.fires()
}

// traffic writes, reads in a group, and fails now and then, until stop is called.
func traffic(t *testing.T, cl *client.Client) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	producer, err := cl.NewProducer()
	if err != nil {
		t.Fatal(err)
	}
	group, err := cl.NewGroupConsumer("billing", []string{"safe"})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			_ = producer.Produce(ctx, &client.Record{Topic: "safe", Value: []byte("x")})
			_, _ = group.Poll(ctx)
			_, _ = cl.Admin().DescribeTopic(ctx, "nosuch")
		}
	}()
	return func() {
		cancel()
		<-done
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		if err := errors.Join(producer.Close(ctx), group.Close(ctx)); err != nil {
			t.Error(err)
		}
	}
}
