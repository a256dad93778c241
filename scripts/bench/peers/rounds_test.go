package main

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
)

func TestFailingTrialSparesOthers(t *testing.T) {
	var c config
	var failed, passed int
	err := c.rounds(t.Context(), 3, []trial{
		{name: "bad", measure: func(*run, context.Context) error { failed++; return io.EOF }},
		{name: "good", measure: func(*run, context.Context) error { passed++; return nil }},
	}, c.newRun(ourName, nil, newReport()))
	if !errors.Is(err, io.EOF) || failed != failuresMax || passed != 3 {
		t.Errorf("%d failed, %d passed: %v", failed, passed, err)
	}
}

func TestEvidenceOfWarmUp(t *testing.T) {
	for rate, want := range map[float64]string{102: "had levelled: +2.0%", 130: "had NOT levelled: +30.0%"} {
		w, measured := warmUp{passes: newReport()}, newReport()
		w.passes.add(kafkaName, "produce", "records/s", more, 50)
		w.passes.add(kafkaName, "produce", "records/s", more, 100)
		measured.add(kafkaName, "produce", "records/s", more, rate)
		if got := w.evidence(measured); !strings.Contains(got, want) {
			t.Errorf("%q is missing in %s", want, got)
		}
	}
}
