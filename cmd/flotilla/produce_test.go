package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/recordcmd"
)

// lineOf returns a line of so many bytes.
func lineOf(letter string, n int) string { return strings.Repeat(letter, n) }

// inputTest is a development cluster with the command line to it.
type inputTest struct {
	*testing.T
	brokers string
}

func (t *inputTest) cli(stdin string, args ...string) result {
	return runCLI(t.T, stdin, append(args, "--brokers", t.brokers)...)
}

// topic makes a topic of one partition.
func (t *inputTest) topic(name string, settings ...string) {
	t.Helper()
	args := []string{"topic", "create", name, "--partitions", "1"}
	for _, s := range settings {
		args = append(args, "--set", s)
	}
	if got := t.cli("", args...); got.code != cli.ExitOK {
		t.Fatalf("%v: %+v", args, got)
	}
}

// produce wants an exit code, and a summary on standard output.
func (t *inputTest) produce(code int, want recordcmd.ProduceSummary, stdin string, args ...string) result {
	t.Helper()
	got := t.cli(stdin, append([]string{"produce", want.Topic, "-o", "json"}, args...)...)
	var s recordcmd.ProduceSummary
	if err := json.Unmarshal([]byte(got.stdout), &s); err != nil {
		t.Fatalf("%v: %+v", err, got)
	}
	s.Bytes, s.Seconds, s.RecordsPerSecond, s.BytesPerSecond = 0, 0, 0, 0
	if got.code != code || s != want {
		t.Errorf("exit code %d, %+v; want %d, %+v\n%s", got.code, s, code, want, got.stderr)
	}
	return got
}

func (t *inputTest) stored(topic, want string) {
	t.Helper()
	got := t.cli("", "consume", topic, "--until", "end", "--format", `%k=%s `)
	if got.stdout != want {
		t.Errorf("%s holds %.200q, want %.200q\n%s", topic, got.stdout, want, got.stderr)
	}
}

func (t *inputTest) says(got result, words ...string) {
	t.Helper()
	for _, w := range words {
		if !strings.Contains(got.stderr, w) {
			t.Errorf("standard error %q does not say %q", got.stderr, w)
		}
	}
}

// TestInput produces input of which not all lines are records that the topic takes.
func TestInput(t *testing.T) {
	d := startDev(t, t.TempDir())
	defer d.stop(t)
	for name, test := range map[string]func(*inputTest){
		"a line that the topic refuses": testRefusedLine, "compressed": testRefusedCompressed,
		"refused by the broker": testRefusedByTheBroker, "large batches": testLargeBatches,
		"Windows": testWindowsInput, "from line": testFromLine, "interrupted": testInterrupted,
		"refused while the input waits": testRefusedWhileWaiting,
		"blank lines":                   testBlankLines,
		"not one record per line":       testShapes, "endless line": testEndlessLine, "by key": testByKey,
		"times": testTypedTimes, "units": testTypedUnits, "configuration files": testTypedConfig,
		"encodings": testEncodings, "CSV": testCSV, "CSV timestamps": testCSVTimestamps, "CSV types": testCSVTypes,
		"CSV to a queue": testQueueCSV, "priorities": testSendPriority,
		"exports": testExports, "advice": testAdvice, "CSV forms": testCSVForms,
		"partitioner": testPartitioner, "JSON": testJSONInput, "oversized import": testOversizedImport,
		"edited export": testEditedDecoded,
	} {
		t.Run(name, func(t *testing.T) { test(&inputTest{t, d.grpc}) })
	}
}

func testRefusedLine(t *inputTest) {
	t.topic("refused", "max.message.bytes=2000")
	input := "a\nb\n" + lineOf("x", 2000) + "\nd\ne\n"
	got := t.produce(cli.ExitBadData, recordcmd.ProduceSummary{Topic: "refused", Records: 2, Rejected: 1, NextLine: 3},
		input)
	t.says(got, "line 3: the record needs 207", "allows 2000 (max.message.bytes)", "nothing from it on was produced")
	t.stored("refused", "=a =b ")
	if got := t.cli(input, "produce", "refused", "--from-line", "4"); got.code != cli.ExitOK ||
		strings.Contains(got.stdout, "to resume") {
		t.Errorf("%+v", got)
	}
	t.stored("refused", "=a =b =d =e ")
	got = t.produce(cli.ExitBadData, recordcmd.ProduceSummary{Topic: "refused", Records: 4, Rejected: 1}, input,
		"--on-error", "skip")
	t.says(got, "line 3: the record needs")
	got = t.cli(input, "produce", "refused")
	if !strings.Contains(got.stdout, "produced 2 records") ||
		!strings.Contains(got.stdout, "to resume, repeat with --from-line 3\n") {
		t.Errorf("%+v", got)
	}
	// The largest record that fits, and one byte more: 61 bytes of header and 9 around the value.
	t.produce(cli.ExitOK, recordcmd.ProduceSummary{Topic: "refused", Records: 1}, lineOf("x", 2000-61-9))
	t.produce(cli.ExitBadData, recordcmd.ProduceSummary{Topic: "refused", Rejected: 1, NextLine: 1},
		lineOf("x", 2000-61-8))
}

func testRefusedCompressed(t *inputTest) {
	t.topic("packed", "max.message.bytes=2000")
	t.produce(cli.ExitOK, recordcmd.ProduceSummary{Topic: "packed", Records: 1}, lineOf("x", 5000), "--compression",
		"zstd")
}

// testRefusedByTheBroker: the topic stores records uncompressed, so only the broker finds out that one does not fit.
// Lines behind it are on their way by then.
func testRefusedByTheBroker(t *inputTest) {
	t.topic("unpacked", "max.message.bytes=2000", "compression.type=none")
	input := "a\nb\n" + lineOf("x", 5000) + "\nd\ne\n"
	got := t.produce(cli.ExitBadData, recordcmd.ProduceSummary{Topic: "unpacked", Records: 4, Rejected: 1}, input,
		"--compression",
		"zstd", "--linger", "1s")
	t.says(got, "line 3: ", "max.message.bytes", "1 line rejected")
	t.stored("unpacked", "=a =b =d =e ")
}

// testRefusedWhileWaiting: the command ends, though its input does not. Else it would store the next line that comes.
func testRefusedWhileWaiting(t *inputTest) {
	t.topic("keyed", "cleanup.policy=compact")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	silence, input := io.Pipe()
	defer input.Close()
	var stdout, stderr bytes.Buffer
	code := run(ctx, []string{"produce", "keyed", "--brokers", t.brokers},
		io.MultiReader(strings.NewReader("no key\n"), silence), &stdout, &stderr)
	if code != cli.ExitBadData || !strings.Contains(stdout.String(), "to resume, repeat with --from-line 2\n") {
		t.Errorf("exit code %d, %s%s", code, stdout.String(), stderr.String())
	}
}

// testLargeBatches: the lines fit, and the batches that they come in by default do not.
func testLargeBatches(t *inputTest) {
	t.topic("small", "max.message.bytes=2000")
	var input, want strings.Builder
	for i := range 2000 {
		fmt.Fprintf(&input, "%d\n", i)
		fmt.Fprintf(&want, "=%d ", i)
	}
	t.produce(cli.ExitOK, recordcmd.ProduceSummary{Topic: "small", Records: 2000}, input.String())
	t.stored("small", want.String())
}

func testWindowsInput(t *inputTest) {
	t.topic("windows")
	t.produce(cli.ExitOK, recordcmd.ProduceSummary{Topic: "windows", Records: 3}, "\ufeffk1:v\r\nk1:\r\nk2:w\r\n",
		"--key-separator",
		":", "--empty-as-null")
	got := t.cli("", "consume", "windows", "--until", "end", "-o", "json")
	for i, want := range []string{`"key":"k1","value":"v"`, `"key":"k1","value":null`, `"key":"k2","value":"w"`} {
		if lines := strings.Split(got.stdout, "\n"); len(lines) != 4 || !strings.Contains(lines[i], want) {
			t.Errorf("line %d of %q does not say %s", i+1, got.stdout, want)
		}
	}
	got = t.produce(cli.ExitBadData, recordcmd.ProduceSummary{Topic: "windows", NextLine: 1}, "a\x00\r\x00\n\x00")
	t.says(got, "UTF-16", "--encoding utf-16le")
}

func testFromLine(t *inputTest) {
	t.topic("later")
	t.produce(cli.ExitOK, recordcmd.ProduceSummary{Topic: "later", Records: 1}, "a\nb\nc\n", "--from-line", "3")
	t.produce(cli.ExitOK, recordcmd.ProduceSummary{Topic: "later"}, "a\nb\nc\n", "--from-line", "4")
	got := t.produce(cli.ExitUsage, recordcmd.ProduceSummary{Topic: "later"}, "a\nb\nc\n", "--from-line", "5")
	t.says(got, "the input has 3 lines")
	t.stored("later", "=c ")
}

// testInterrupted interrupts the command while it waits for more lines.
func testInterrupted(t *inputTest) {
	t.topic("endless")
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	stdin, input := io.Pipe()
	defer input.Close()
	var stdout, stderr bytes.Buffer
	code := make(chan int)
	go func() {
		code <- run(ctx, []string{"produce", "endless", "--brokers", t.brokers}, stdin, &stdout, &stderr)
	}()
	if _, err := io.WriteString(input, "a\nb\nunfinished"); err != nil {
		t.Fatal(err)
	}
	if got := t.cli("", "consume", "endless", "--count", "2"); got.code != cli.ExitOK {
		t.Fatalf("%+v", got)
	}
	interrupt()
	if got := <-code; got != cli.ExitInterrupted || !strings.Contains(stdout.String(), "produced 2 records") ||
		!strings.Contains(stdout.String(), "to resume, repeat with --from-line 3\n") {
		t.Errorf("exit code %d, %s%s", got, stdout.String(), stderr.String())
	}
}

// TestProduceEndsBeforeItsFirstLine: a summary without a next line would tell a script that nothing is left.
func TestProduceEndsBeforeItsFirstLine(t *testing.T) {
	d := startDev(t, t.TempDir())
	defer d.stop(t)
	(&inputTest{t, d.grpc}).topic("later")
	var stdout bytes.Buffer
	code := run(t.Context(), []string{"produce", "later", "--from-line", "3", "-o", "json", "--brokers", d.grpc},
		io.MultiReader(strings.NewReader("a\n"), iotest.ErrReader(io.ErrUnexpectedEOF)), &stdout, io.Discard)
	if code != cli.ExitBadData || !strings.Contains(stdout.String(), `"nextLine":3,`) {
		t.Errorf("exit code %d, %s", code, stdout.String())
	}
}
