package main

import (
	"bytes"
	"context"
	"io"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/recordcmd"
)

func (t *inputTest) exits(code int, args ...string) result {
	t.Helper()
	got := t.cli("", args...)
	if got.code != code {
		t.Errorf("%q: %+v, want exit code %d", args, got, code)
	}
	return got
}

func testBlankLines(t *inputTest) {
	t.topic("blank")
	t.produce(cli.ExitOK, recordcmd.ProduceSummary{Topic: "blank", Records: 2, Blank: 3},
		"\n{\"k\":1}\n \t\r\n{\"k\":2}\n\n",
		"--key-json", "k")
	// Without a key option, it is an empty record.
	t.produce(cli.ExitOK, recordcmd.ProduceSummary{Topic: "blank", Records: 1}, "\n")
	t.stored("blank", `1={"k":1} 2={"k":2} = `)
	if got := t.cli("a:1\n\n", "produce", "blank", "--key-separator", ":"); !strings.Contains(got.stdout, "1 blank line") {
		t.Errorf("%+v", got)
	}
}

func testShapes(t *inputTest) {
	t.topic("shapes")
	rejected := recordcmd.ProduceSummary{Topic: "shapes", Rejected: 1, NextLine: 1}
	for input, cause := range map[string]string{
		`[{"k":1},{"k":2}]`: "JSON array", "[\n{\"k\":1},\n]\n": "JSON array", "{\n\"k\":1,\n}\n": "several lines",
		"{\"k\":1}\r{\"k\":2}\r\n": "(CR) only", strings.Repeat("{}\r", 99): "(CR) only",
		"[" + strings.Repeat(`{"k":1},`, 99): "JSON array",
	} {
		t.says(t.produce(cli.ExitBadData, rejected, input, "--key-json", "k", "--max-line-bytes", "100"), cause)
	}
	t.says(t.produce(cli.ExitBadData, recordcmd.ProduceSummary{Topic: "shapes", NextLine: 1}, "a\rb\r"), "(CR) only")
	t.stored("shapes", "")
	one := recordcmd.ProduceSummary{Topic: "shapes", Records: 1}
	t.says(t.produce(cli.ExitOK, one, `[{"k":1},{"k":2}]`), "warning", "JSON array")
	for _, input := range []string{"[INFO] ready", "\x01\r\x02", "10%\r20%\n"} {
		if got := t.produce(cli.ExitOK, one, input); got.stderr != "" {
			t.Errorf("%q: %s", input, got.stderr)
		}
	}
}

func testEndlessLine(t *inputTest) {
	t.topic("unending")
	silent, w := io.Pipe()
	defer func() { _ = w.Close() }()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var stderr bytes.Buffer
	code := run(ctx, []string{"produce", "unending", "--max-line-bytes", "1kB", "--brokers", t.brokers},
		io.MultiReader(strings.NewReader("a\n"+lineOf("x", 1001)), silent), io.Discard, &stderr)
	if code != cli.ExitBadData || !strings.Contains(stderr.String(), "line 2: line is too long: more than 1000 bytes") {
		t.Errorf("exit code %d: %s", code, &stderr)
	}
	t.stored("unending", "=a ")
}

func testTypedTimes(t *inputTest) {
	t.topic("times")
	t.produce(cli.ExitOK, recordcmd.ProduceSummary{Topic: "times", Records: 1}, "a\n")
	consume := func(from string) result {
		return t.exits(cli.ExitOK, "consume", "times", "--from", from, "--until", "END", "--format", "%s")
	}
	for from, want := range map[string]string{"EARLIEST": "a", "Latest": "", "time:-1h": "a", "time:+1h": "",
		"time:2020-12-27 10:00": "a", "TIME:2120-12-27 10:00": ""} {
		if got := consume(from); got.stdout != want || strings.Contains(got.stderr, "warning") {
			t.Errorf("%s: %+v, want %q", from, got, want)
		}
	}
	t.says(consume("time:1798400000"), "warning", "Unix seconds", "2026-12-27")
	t.says(t.cli("", "group", "reset-offsets", "g", "--topics", "times", "--to", "time:1798400000"), "Unix seconds")
	t.says(t.exits(cli.ExitNotFound, "consume", "hidden"), "lack permission")
}

func testTypedUnits(t *inputTest) {
	t.topic("units", "retention.ms=8d", "retention.bytes=10GB", "queue=true", "tag.wait.ms=7d")
	t.exits(cli.ExitOK, "topic", "alter", "units", "--set", "segment.bytes=1MiB")
	for _, bad := range []string{"retention.ms=1us", "retention.ms=1M", "retention.bytes=1,5GB", "retention.bytes=1.000"} {
		t.exits(cli.ExitUsage, "topic", "alter", "units", "--set", bad)
	}
	got := t.exits(cli.ExitOK, "topic", "describe", "units", "-o", "json")
	for key, value := range map[string]string{"retention.ms": "691200000", "retention.bytes": "10000000000",
		"queue": "true", "tag.wait.ms": "7d", "segment.bytes": "1048576"} {
		if !strings.Contains(got.stdout, `"key":"`+key+`","value":"`+value+`"`) {
			t.Errorf("%s is not %s", key, value)
		}
	}
	due := func() string { return string(client.Due(time.Now().Add(48 * time.Hour)).Value) }
	earliest := due()
	t.exits(cli.ExitOK, "queue", "send", "units", "later", "--delay", "2d")
	got = t.exits(cli.ExitOK, "consume", "units", "--until", "end", "--format", "%h")
	if at := regexp.MustCompile(`\d+`).FindString(got.stdout); at < earliest || at > due() {
		t.Errorf("headers %q, want a due time near %s", got.stdout, earliest)
	}
}

func testTypedConfig(t *inputTest) {
	for name, content := range map[string]string{
		"CONFIG.YAML": "timeout: 2d\r\noutput: json\r\n",
		"c.Json":      cli.ByteOrderMark + `{"timeout": "2 days", "output": "json"}`,
		"c.toml": "\xff\xfe" + strings.Join(strings.Split("timeout='2d'\noutput='json'", ""),
			"\x00") + "\x00",
	} {
		file := filepath.Join(t.TempDir(), name)
		write(t.T, file, content)
		t.Setenv(cli.EnvConfig, file)
		if got := t.exits(cli.ExitOK, "version"); !strings.HasPrefix(got.stdout, "{") {
			t.Errorf("%s: %+v", name, got)
		}
		if s, err := client.ReadSettings(); err != nil || s.Timeout != 48*time.Hour {
			t.Errorf("%s: the Go client reads %+v, %v", name, s, err)
		}
	}
}

func TestEveryFlagTakesUnits(t *testing.T) {
	for _, opt := range cli.AllOptions(rootCommand(new(cli.App))) {
		v := opt.Flag.Value
		if v.Type() == "duration" && (v.Set("2d") != nil || v.String() != "48h0m0s") ||
			strings.HasSuffix(opt.Key, "-bytes") && v.Set("1MiB") != nil {
			t.Errorf("%s does not take units", opt.Key)
		}
	}
}
