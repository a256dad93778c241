package pubsub

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
)

// settlesAll takes every settlement.
type settlesAll struct{ api.Broker }

func (settlesAll) SettleMessages(context.Context, api.QueueRef, []api.Settlement) ([]error, error) {
	return nil, nil
}

// The URL of an endpoint often has the password or token that the endpoint asks for.
func TestFailedPushLogsNoSecret(t *testing.T) {
	var log bytes.Buffer
	s := &pushed{
		pusher: newPusher(settlesAll{}, hclog.New(&hclog.LoggerOptions{Level: hclog.Debug, Output: &log})),
		set:    map[string]string{pushNote: "http://ada:secret@127.0.0.1:0/push/secret?token=secret"},
	}
	s.lock = time.Minute
	s.deliver(t.Context(), &api.Delivery{Token: make(api.MessageToken, api.MessageTokenBytes)})
	if got := log.String(); strings.Contains(got, "secret") || !strings.Contains(got, "http://127.0.0.1:0") {
		t.Error(got)
	}
}
