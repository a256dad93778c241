package main

import (
	"bufio"
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/recordcmd"
)

// firstWarning keeps the input of a command open until the command has printed a warning.
func (t *inputTest) firstWarning(input, command string) result {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	silent, stdin := io.Pipe()
	warnings, stderr := io.Pipe()
	var got result
	var wg sync.WaitGroup
	wg.Go(func() {
		defer stderr.Close()
		got.code = run(ctx, append(strings.Fields(command), "--brokers", t.brokers),
			io.MultiReader(strings.NewReader(input), silent), io.Discard, stderr)
	})
	for lines := bufio.NewScanner(warnings); !strings.HasPrefix(got.stderr, "warning") && lines.Scan(); {
		got.stderr = lines.Text()
	}
	_ = warnings.Close()
	_ = stdin.Close()
	wg.Wait()
	return got
}

func testPartitioner(t *inputTest) {
	t.given("", "topic create hashed --partitions 3", cli.ExitOK)
	var input strings.Builder
	for i := range 30 {
		fmt.Fprintf(&input, "user%d:v\n", i)
	}
	t.given(input.String(), "produce hashed --key-separator : --partitioner crc32", cli.ExitOK)
	export := t.given("", "consume hashed --until end -o json", cli.ExitOK).stdout
	got := t.given(export, "produce hashed --json --partitioner crc32", cli.ExitOK)
	if strings.Contains(got.stderr, "warning") {
		t.Errorf("the right hash gives %q", got.stderr)
	}
	placed := t.given("", `consume hashed --until end --format %k@%p\n`, cli.ExitOK).stdout
	for i := range 30 {
		key := fmt.Append(nil, "user", i)
		if want := fmt.Sprintf("%s@%d\n", key, crc32.ChecksumIEEE(key)%3); strings.Count(placed, want) != 2 {
			t.Fatalf("%q is not twice in %q", want, placed)
		}
	}
	t.says(t.firstWarning("\n", "produce hashed --key user1 --empty-as-null"), "librdkafka", "--partitioner crc32")
	t.given(export, "produce hashed --json", cli.ExitOK, "was exported from partition", "--keep-partitions")
	t.given("", "produce hashed --partitioner md5", cli.ExitUsage, "murmur2")
	t.given("", "produce hashed --partitioner crc32 -p 0", cli.ExitUsage, "cannot be combined")
	t.given("", "topic create hash-indexed --partitions 2 --set key.index=true", cli.ExitOK)
	t.given("", "produce hash-indexed --partitioner crc32", cli.ExitUsage, "key.index.partitioner=murmur2")
}

func testJSONInput(t *inputTest) {
	t.topic("documents", "retention.ms=-1")
	const array = "[\n {\n  \"k\": 1\n },\n {\n },\n {\n  \"k\": 3\n }\n]\n"
	t.produce(cli.ExitBadData, recordcmd.ProduceSummary{Topic: "documents", Records: 1, Rejected: 1, NextLine: 5}, array,
		"--key-json", "k")
	t.given(array, "produce documents --key-json k --from-line 6", cli.ExitOK)
	const pages = `{"records":[],"cursor":"c"}` + "\n" + `{"records":[{"value":"a"},{"value_base64":"Yg=="},{}]}`
	partly := recordcmd.ProduceSummary{Topic: "documents", Records: 2, Rejected: 1, NextLine: 2, StoredBeyond: 2}
	t.says(t.produce(cli.ExitBadData, partly, pages, "--json"), "line 2: record 3: value is required")
	t.given("{\n\"value\": \"c\",\n\"timestamp\": 1769871845\n}", "produce documents --json", cli.ExitOK, "Unix seconds")
	t.stored("documents", `1={"k":1} 3={"k":3} =a =b =c `)

	t.topic("formats")
	t.given("[\n1\n]\n", "produce formats --input-format lines", cli.ExitOK)
	t.given("[2, 3]", "produce formats --input-format json", cli.ExitOK)
	t.given("{\n}\nready\n", "produce formats", cli.ExitOK, "line 3: invalid JSON")
	t.stored("formats", "=[ =1 =] =2 =3 ={ =} =ready ")
	if runtime.GOOS == "linux" {
		testRedirectedFile(t)
	}
	t.given("", "produce formats --input-format xml", cli.ExitUsage, "auto, lines or json")
	t.given("", "produce formats --input-format json --csv", cli.ExitUsage, "cannot be combined")
}

func testOversizedImport(t *inputTest) {
	t.topic("oversized", "max.message.bytes=2000")
	large := lineOf("x", 5000)
	t.given(large, "produce oversized", cli.ExitBadData, "-z gzip")
	line := `{"value":"` + large + "\"}\n"
	t.given(line, "produce oversized --json -z none", cli.ExitBadData, "-z gzip")
	t.produce(cli.ExitOK, recordcmd.ProduceSummary{Topic: "oversized", Records: 3},
		`{"value":"a"}`+"\n"+line+`{"value":"b"}`, "--json")
	t.stored("oversized", "=a ="+large+" =b ")
}

func testEditedDecoded(t *inputTest) {
	t.topic("edited")
	t.avro("edited-value", false, "n:long", "at:timestamp-millis")
	t.given(`{"n":1234567890123456789,"at":5}`, "produce edited --value-subject edited-value", cli.ExitOK)
	for _, flag := range []string{"--decode", "--readable"} {
		export := t.given("", "consume edited --count 1 -o json "+flag, cli.ExitOK).stdout
		rounded := strings.Replace(export, "0123456789", "0123456800 ", 1) // as by jq 1.6
		if got := t.given(export+rounded, "produce edited --json", cli.ExitOK); strings.Contains(got.stderr, "Decoded") {
			t.Errorf("an unedited export gives %q", got.stderr)
		}
		edited := strings.Replace(export, "0123456789", "0123456788", 1)
		t.given(edited, "produce edited --json", cli.ExitOK, "valueDecoded differs", "--value-subject")
	}
	t.given(`{"value":"v","valueDecoded":{"data":1}}`, "produce edited --json", cli.ExitOK, "valueDecoded is ignored")
}

func testRedirectedFile(t *inputTest) {
	t.topic("redirected")
	t.given("", "topic create redirected-jobs --set queue=true", cli.ExitOK)
	for name, want := range map[string]int{"export.json": cli.ExitBadData, "app.log": cli.ExitOK} {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, []byte("[\n1\n]\ndone\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, command := range []string{"produce redirected", "queue send redirected-jobs"} {
			for _, source := range []string{path, "-"} {
				stdin, err := os.Open(path)
				if err != nil {
					t.Fatal(err)
				}
				var stderr strings.Builder
				args := append(strings.Fields(command), "--brokers", t.brokers, "--file", source)
				if got := run(t.Context(), args, stdin, io.Discard, &stderr); got != want {
					t.Errorf("%s from %s as %q ends with %d, want %d: %s", command, name, source, got, want, &stderr)
				}
				_ = stdin.Close()
			}
		}
	}
	t.stored("redirected", strings.Repeat("=[ =1 =] =done ", 2))
}
