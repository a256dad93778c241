package harness

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"testing"
	"time"
)

var reportFlag = flag.String("report", "", "append each second attempt of the replay to this file")

// replayPatience is how long Flotilla may take to give an expected answer.
const replayPatience = 20 * time.Second

func (s *Suite) replayPace() pace { return pace{quiet: s.pace(0).quiet, patience: replayPatience} }

// replay compares Flotilla with a golden trace. A difference is final, unless the run had exceeded a time limit of the
// scenario, so that the recorded answers did not apply to it. Then replay reports it, and makes one more attempt.
func (r *runner) replay(ctx context.Context, s Scenario, report func(Difference)) error {
	found, err := r.compare(ctx, s, r.suite.replayPace())
	if err == nil && found != nil && found.overrun != "" {
		report(*found)
		s.Exclusive = true // so that no other scenario delays it
		found, err = r.compare(ctx, s, r.suite.replayPace())
	}
	if err == nil && found != nil {
		return errors.New(found.String())
	}
	return err
}

// reportAttempt also writes to the file of -report, because 'go test' does not show the log of a test that passes.
func reportAttempt(t *testing.T, server string, first Difference) {
	text := fmt.Sprintf("SECOND ATTEMPT: %s %s. The first differed at %v", server, t.Name(), first)
	t.Log(text)
	if *reportFlag == "" {
		return
	}
	file, err := os.OpenFile(*reportFlag, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	_, err = file.WriteString(text)
	if err := errors.Join(err, file.Close()); err != nil {
		t.Fatal(err)
	}
}
