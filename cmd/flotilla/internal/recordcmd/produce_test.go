package recordcmd

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// TestProduceAccount: answers come in any order, and some never.
func TestProduceAccount(t *testing.T) {
	timeout := fmt.Errorf("t/0: %w", client.ErrDeliveryTimeout)
	unsure := fmt.Errorf("%w: %w", timeout, client.ErrOutcomeUnknown)
	tooLarge := &client.Error{Code: client.CodeMessageTooLarge}
	rec := &client.Record{Value: []byte("v")}
	var told bytes.Buffer
	r := produceRun{stderr: &told}
	for i := range 9 {
		r.send(i + 1)
	}
	for _, x := range []struct {
		line int
		err  error
		next int // where to go on after this answer
	}{
		{2, nil, 1}, {1, nil, 3}, {8, nil, 3}, {7, timeout, 3}, {3, tooLarge, 4}, {5, unsure, 4}, {4, nil, 5}, {6, nil, 5},
	} {
		r.delivered(x.line-1, rec, x.err)
		if s := r.summary("t"); s.NextLine != x.next {
			t.Errorf("after the answer for line %d: go on with %d, want %d", x.line, s.NextLine, x.next)
		}
	}
	want := ProduceSummary{Topic: "t", Records: 5, Bytes: 5, Rejected: 1, Failed: 2, Unknown: 1, NextLine: 5,
		StoredBeyond: 2}
	if s := r.summary("t"); s != want {
		t.Errorf("%+v, want %+v", s, want)
	}
	if !strings.HasPrefix(told.String(), "line 3: ") {
		t.Errorf("told %q", told.String())
	}
	if err := r.failure; cli.ExitCode(err) != cli.ExitUnavailable || !strings.HasPrefix(err.Error(), "line 5: ") {
		t.Errorf("%v", err)
	}
}
