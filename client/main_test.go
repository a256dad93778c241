package client_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/client/internal/fakebroker"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
	"github.com/flotilla-log/flotilla/scripts/leaks"
)

func TestMain(m *testing.M) {
	// The process shares zstd's encoder, and a decoder for each limit. Their channels must not belong to the clock of
	// the first test that needs them.
	batch := recordtest.Batch(100, 100, recordtest.Compression(record.Zstd))
	for bits := range 31 {
		_, _ = record.Decode(batch, 1<<bits)
	}
	leaks.Main(m)
}

const (
	// patience is how long a test waits for anything.
	patience = time.Minute
	// requestTimeout is what nobody waits for.
	requestTimeout = 10 * patience
)

// testContext bounds a test well below the test binary's timeout.
func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	t.Cleanup(cancel)
	return ctx
}

// run runs a subtest on a clock of its own.
func run(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

// dialing lets a client reach fake brokers.
func dialing(f *fakebroker.Cluster) client.Option {
	return client.WithDialOptions(grpc.WithContextDialer(f.Dial))
}

// connect starts n fake brokers with a topic "t" and returns a client of them. It is for tests on the clock of
// testing/synctest, which moves only when all wait: there no timeout ends because the machine is busy.
func connect(t *testing.T, n, partitions int, opts ...client.Option) (*fakebroker.Cluster, *client.Client) {
	t.Helper()
	synctest.Wait() // panics on the real clock
	f := fakebroker.Start(t, n)
	f.CreateTopic("t", partitions)
	opts = append([]client.Option{client.WithRetryBackoff(2*time.Millisecond, 50*time.Millisecond),
		client.WithRequestTimeout(requestTimeout), dialing(f)}, opts...)
	c, err := client.New(f.Addrs(), opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return f, c
}

// eventually polls until ok returns true.
func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	deadline := time.Now().Add(patience)
	for !ok() {
		if time.Now().After(deadline) {
			t.Fatalf("not within %s: %s", patience, what)
		}
		time.Sleep(2 * time.Millisecond)
	}
}
