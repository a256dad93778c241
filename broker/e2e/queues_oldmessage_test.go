package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
)

// holdMessage sends a message to the empty queue "jobs", and locks it for an hour.
func holdMessage(t *testing.T, c *brokertest.Cluster, q *client.Queue, value string) *client.Message {
	t.Helper()
	c.Produce("jobs", 0, value)
	messages, err := q.Receive(t.Context(), 1, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	return messages[0]
}

// passMessages sends messages of 16 KiB to the queue "jobs", and accepts them.
func passMessages(t *testing.T, c *brokertest.Cluster, q *client.Queue, n int) {
	t.Helper()
	for i := range n {
		if err := holdMessage(t, c, q, fmt.Sprintf("%-16384d", i)).Accept(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

func TestStatusNamesTheMessageThatFillsADisk(t *testing.T) {
	t.Parallel()
	c, disks := startOnDisks(t)
	c.CreateTopic("jobs", 1, 3, "queue", "true", "segment.bytes", "65536", "retention.bytes", "65536", "flush", "os")
	c.CreateTopic("backlog", 1, 3, "queue", "true", "segment.bytes", "65536", "retention.bytes", "65536")
	cl := newClient(t, c)
	passMessages(t, c, cl.Queue("jobs"), 2)
	holdMessage(t, c, cl.Queue("jobs"), "old")
	passMessages(t, c, cl.Queue("jobs"), 60)
	for i := range 60 {
		c.Produce("backlog", 0, fmt.Sprintf("%-16384d", i))
	}
	warnings := func() []string {
		status, err := cl.Admin().Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return slices.DeleteFunc(status.Warnings, func(w string) bool { return !strings.Contains(w, "its retention") })
	}
	if got := warnings(); len(got) > 0 {
		t.Fatalf("with much free space: %q", got)
	}
	disks[2].SetFreeBytes(2 << 20)
	c.Eventually("the status names the message", func() error {
		got := warnings()
		if len(got) != 1 || !strings.HasPrefix(got[0], "jobs/0 ") || !strings.Contains(got[0], "offset 2 is not") {
			return fmt.Errorf("the warnings are %q", got)
		}
		return nil
	})
}
