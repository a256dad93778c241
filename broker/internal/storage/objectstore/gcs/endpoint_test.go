package gcs

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
)

func TestTokensLeaveTheMachineOnlyWithTLS(t *testing.T) {
	for endpoint, valid := range map[string]bool{
		"https://storage.invalid": true, "http://127.0.0.1:4443": true, "http://[::1]:4443": true,
		"http://storage.invalid": false, "http://192.0.2.1": false,
	} {
		c := Config{Options: remote.Options{Endpoint: endpoint, WorkloadIdentity: true}, Bucket: "bucket"}
		if err := c.Validate(); (err == nil) != valid {
			t.Errorf("%s: valid is %t, got %v", endpoint, valid, err)
		}
	}
}
