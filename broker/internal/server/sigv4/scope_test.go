package sigv4

import (
	"net/http"
	"testing"
	"time"
)

func TestScopeNamesTheDayAndTheService(t *testing.T) {
	now := time.Date(2026, 12, 29, 12, 0, 0, 0, time.UTC)
	for credential, want := range map[string]bool{
		"ada/20261229/eu/sqs/aws4_request":     true,
		"ada/20261229/eu/kinesis/aws4_request": false,
		"ada/2026/eu/sqs/aws4_request":         false,
		"ada//eu/sqs/aws4_request":             false,
		"ada/20261229T12/eu/sqs/aws4_request":  false,
	} {
		var a authorization
		a.setCredential(credential)
		_, err := a.checkDate(http.Header{"X-Amz-Date": {now.Format(timeFormat)}}, nil, now)
		if got := err == nil && a.checkService("sqs") == nil; got != want {
			t.Errorf("%s is accepted: %v, want %v", credential, got, want)
		}
	}
}
