package queuecmd

import (
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// TestWaitWithoutBrokers: a queue that nobody can ask is not an empty one.
func TestWaitWithoutBrokers(t *testing.T) {
	a := &cli.App{Brokers: []string{"127.0.0.1:1"}, Timeout: 100 * time.Millisecond}
	err := a.WithClient(func(c *client.Client) error {
		_, err := receiveWithin(t.Context(), c.Queue("jobs"), 1, receiveOptions{wait: time.Millisecond})
		return err
	})
	if cli.ExitCode(err) != cli.ExitUnavailable {
		t.Errorf("exit code %d, %v", cli.ExitCode(err), err)
	}
}
