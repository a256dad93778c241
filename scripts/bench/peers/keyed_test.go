package main

import (
	"io"
	"reflect"
	"strings"
	"testing"
)

const keyedResultLine = `RESULT {"seconds":2.0,"acknowledged":900,"consumed":800,"commits":30,"recordsPerBatch":1.5,` +
	`"publish":{"p50":1,"p99":2},"endToEnd":{"p50":3,"p99":4,"p999":5,"max":6,"maxBySecond":[6,4]}}`

func TestKeyedOutputCountsCPUOfTimedPart(t *testing.T) {
	var readings float64
	out := keyedOutput{cpu: func() (float64, float64, error) {
		readings++
		return 100 + 3*readings, 50 + readings, nil
	}, unwritten: func() (float64, error) { return 4096 * readings, nil }}
	for _, line := range []string{"a warning", "BEGIN", "FINISH", keyedResultLine, "another warning"} {
		out.read(line)
	}
	want := keyedResult{Seconds: 2, Acknowledged: 900, Consumed: 800, Commits: 30, RecordsPerBatch: 1.5,
		Publish: latencies{P50: 1, P99: 2}, EndToEnd: latencies{3, 4, 5, 6, []int{6, 4}}, serverCPU: 3, clientCPU: 1,
		unwritten: 4096}
	got, err := out.outcome()
	if err != nil || !reflect.DeepEqual(got, want) || got.records() != 800 {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}

func TestKeyedOutputWithoutUsableResult(t *testing.T) {
	for output, want := range map[string]string{
		"a warning":                    "no result",
		"FAILED out of order":          "out of order",
		"RESULT {":                     "JSON",
		`RESULT {"acknowledged":1}`:    "no record",
		"BEGIN\n" + keyedResultLine:    io.EOF.Error(),
		keyedResultLine + "\nFAILED x": "x",
	} {
		out := keyedOutput{cpu: func() (float64, float64, error) { return 0, 0, io.EOF }}
		for line := range strings.SplitSeq(output, "\n") {
			out.read(line)
		}
		if _, err := out.outcome(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", output, err, want)
		}
	}
}
