package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"

	"github.com/flotilla-log/flotilla/client"
)

type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// defaultLog collects what slog's default logger writes during a test.
func defaultLog(t *testing.T) *logBuffer {
	b, before := new(logBuffer), log.Writer()
	log.SetOutput(b)
	t.Cleanup(func() { log.SetOutput(before) })
	return b
}

// consumeFor runs Consume with the default options until a deadline.
func consumeFor(t *testing.T, c *client.Client, topic string, d time.Duration) (handled int, err error) {
	g, err := c.NewGroupConsumer("g", []string{topic})
	succeeds(t, err)
	defer g.Close(testContext(t))
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	err = g.Consume(ctx, func(context.Context, *client.Record) error {
		handled++
		return nil
	})
	return handled, err
}

func TestConsumeNamesAMissingTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logged := defaultLog(t)
		_, c := connect(t, 1, 1)
		_, err := consumeFor(t, c, "typo", 3*time.Second)
		succeeds(t, err) // the topic may be created before the next call
		if !strings.Contains(logged.String(), "typo: the topic does not exist") {
			t.Errorf("the log has %q", logged)
		}
	})
}

func TestConsumeNamesAWrongPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dial := func(context.Context, string) (net.Conn, error) {
			conn, _ := net.Pipe()
			return hangingUp{conn}, nil
		}
		logged := defaultLog(t)
		_, c := connect(t, 1, 1, client.WithDialOptions(grpc.WithContextDialer(dial)))
		_, err := consumeFor(t, c, "t", 3*time.Second)
		if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "is a gRPC port") {
			t.Errorf("at the deadline: %v", err)
		}
		if !strings.Contains(logged.String(), "is a gRPC port") {
			t.Errorf("the log has %q", logged)
		}
		cancelled, cancel := context.WithCancel(t.Context())
		time.AfterFunc(3*time.Second, cancel)
		succeeds(t, newMember(t, c).Consume(cancelled, nil))
	})
}

func TestConsumeStartsBeforeItsBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defaultLog(t)
		f, c := connect(t, 1, 1)
		fillAll(f, 1, 1)
		f.Kill(0)
		_, err := consumeFor(t, c, "t", 5*time.Second)
		succeeds(t, err)
		time.AfterFunc(5*time.Second, func() { f.Restart(0) })
		if handled, err := consumeFor(t, c, "t", 30*time.Second); handled != 1 || err != nil {
			t.Errorf("handled %d records: %v", handled, err)
		}
	})
}

func TestConsumeIsSilentInAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logged := defaultLog(t)
		f, c := connect(t, 1, 1)
		time.AfterFunc(time.Second, func() { f.Kill(0) })
		time.AfterFunc(30*time.Second, func() {
			f.Restart(0)
			fillAll(f, 1, 3)
		})
		time.AfterFunc(55*time.Second, func() { f.Kill(0) })
		if handled, err := consumeFor(t, c, "t", 58*time.Second); handled != 3 || err != nil || logged.String() != "" {
			t.Errorf("handled %d records: %v; the log has %q", handled, err, logged)
		}
	})
}

func TestOptionsReplaceTheDefaultLog(t *testing.T) {
	for name, option := range map[string]func(*logBuffer) client.Option{
		"slog": func(b *logBuffer) client.Option { return client.WithSlog(slog.New(slog.NewJSONHandler(b, nil))) },
		"hclog": func(b *logBuffer) client.Option {
			return client.WithLogger(hclog.New(&hclog.LoggerOptions{Output: b}))
		},
		"OnWait": func(b *logBuffer) client.Option { return client.WithOnWait(func(err error) { fmt.Fprint(b, err) }) },
	} {
		run(t, name, func(t *testing.T) {
			logged, own := defaultLog(t), new(logBuffer)
			_, c := connect(t, 1, 1, option(own), client.WithSlog(nil))
			_, err := consumeFor(t, c, "typo", 3*time.Second)
			succeeds(t, err)
			if !strings.Contains(own.String(), "typo: the topic does not exist") || logged.String() != "" {
				t.Errorf("the option got %q, and the default log %q", own, logged)
			}
		})
	}
}
