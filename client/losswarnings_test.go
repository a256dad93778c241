package client

import (
	"context"
	"log"
	"strings"
	"testing"
)

func TestRefusedAcknowledgementsWarnWithoutALogger(t *testing.T) {
	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)
	c := &Client{cfg: defaultConfig()}
	for _, passing := range []error{context.Canceled, &Error{Code: CodeRequestTimedOut, Retriable: true},
		&Error{Code: CodeIllegalGeneration}, &Error{Code: CodeUnknownMember}} {
		c.warnOfLoss(passing, "passing")
	}
	for range 3 {
		c.warnOfLoss(&Error{Code: CodePolicyViolation, Message: "read-only"}, "refused", "queue", "jobs")
	}
	if text := logged.String(); strings.Count(text, "\n") != 1 || !strings.Contains(text, "flotilla: refused queue=jobs") {
		t.Errorf("the log has %q", text)
	}
}
