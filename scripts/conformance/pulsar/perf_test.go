package conformance

import (
	"flag"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/scripts/procs/clienttest"
)

var seconds = flag.Int("seconds", 60, "duration of each pulsar-perf run in benchmarks, with a warm-up of half of it")

func (at target) perf(t testing.TB, command string, args ...string) *exec.Cmd {
	return java(t, append([]string{"org.apache.pulsar.testclient.PulsarPerfTestTool", os.DevNull, command, "perf",
		"--service-url", at.service}, args...)...)
}

func (at target) call(t testing.TB, method, path, body string) {
	req, err := http.NewRequestWithContext(t.Context(), method, at.admin+"/admin/v2/"+path, strings.NewReader(body))
	clienttest.Must(t, err)
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	clienttest.Must(t, err)
	if _ = resp.Body.Close(); resp.StatusCode != http.StatusNoContent {
		t.Fatalf("%s %s: %s", method, path, resp.Status)
	}
}

// figure returns the number that a pattern finds in pulsar-perf's summary.
func figure(t testing.TB, output, pattern string) float64 {
	found := regexp.MustCompile("Aggregated .*?" + pattern).FindStringSubmatch(output)
	if found == nil {
		t.Fatalf("no %s in:\n%s", pattern, output)
	}
	n, err := strconv.ParseFloat(found[1], 64)
	clienttest.Must(t, err)
	return n
}

func TestPerfUnderKills(t *testing.T) {
	const messages = 28_000
	c, at := startFlotilla(t)
	at.call(t, "POST", "namespaces/public/default/deduplication", "true")
	at.call(t, "PUT", "persistent/public/default/perf/partitions", "3")
	consumed := clienttest.Background(t, "Start receiving", at.perf(t, "consume", "--subscription-type", "Shared",
		"--num-messages", strconv.Itoa(messages)))
	// pulsar-perf exits without waiting for its last sends, so it sends some more.
	produced := c.UnderKills(t, "Created 1 producers", at.perf(t, "produce", "--admin-url", at.admin, "--partitions", "3",
		"--rate", "1000", "--num-messages", strconv.Itoa(messages+5000), "--warmup-time", "0", "--exit-on-failure"))
	sent, received := figure(t, produced, `(\d+) records sent`), figure(t, consumed(), `(\d+) records received`)
	if t.Logf("%.0f sent, %.0f received", sent, received); min(sent, received) < messages {
		t.Errorf("want %d of each", messages)
	}
}

// BenchmarkPerf sends messages of 1 KiB to three partitions, at full speed and at a fixed rate. Use -benchtime 1x.
func BenchmarkPerf(b *testing.B) {
	b.Run("flotilla", func(b *testing.B) {
		_, at := startFlotilla(b)
		at.measure(b)
	})
	b.Run("pulsar", func(b *testing.B) { startPulsar(b).measure(b) })
}

func (at target) measure(b *testing.B) {
	for _, rate := range []string{"10000000", "10000"} {
		b.Run("rate="+rate, func(b *testing.B) {
			out := clienttest.Output(b, at.perf(b, "produce", "--admin-url", at.admin, "--partitions", "3", "--rate", rate,
				"--memory-limit", "8M", "--test-duration", strconv.Itoa(*seconds), "--warmup-time", strconv.Itoa(*seconds/2)))
			b.ReportMetric(warmRate(b, out), "msg/s")
			b.ReportMetric(figure(b, out, `med: +([\d.]+)`), "p50-ms")
			b.ReportMetric(figure(b, out, ` 99pct: +([\d.]+)`), "p99-ms")
		})
	}
}

// warmRate returns the mean of the later half of the rates that pulsar-perf prints every 10 s. Its summary would count
// the warm-up too.
func warmRate(b *testing.B, output string) (mean float64) {
	lines := regexp.MustCompile(`Throughput produced:.*? ([\d.]+) msg/s`).FindAllStringSubmatch(output, *seconds/10)
	if len(lines) == 0 {
		b.Fatalf("-seconds must be more than 10, and there is no rate in:\n%s", output)
	}
	skipped := len(lines) / 2
	for i, line := range lines {
		b.Log(line[0])
		rate, err := strconv.ParseFloat(line[1], 64)
		clienttest.Must(b, err)
		if i >= skipped {
			mean += rate / float64(len(lines)-skipped)
		}
	}
	return mean
}
