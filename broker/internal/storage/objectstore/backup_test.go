package objectstore_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/brokertest/s3test"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/azure/azuretest"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/gcs/gcstest"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/storetest"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

func TestBackupAndRestore(t *testing.T) {
	t.Run("SeaweedFS", func(t *testing.T) {
		server := s3test.For(t)
		backUpAndRestore(t, server.Endpoint, server.BrokerFlags)
	})
	t.Run("MinIO", func(t *testing.T) {
		server := s3test.MinIOFor(t)
		backUpAndRestore(t, server.Endpoint, server.BrokerFlags, "--object-store-kms-key", s3test.MinIOKey)
	})
	t.Run("Azurite", func(t *testing.T) {
		server := azuretest.For(t)
		backUpAndRestore(t, server.Endpoint, server.BrokerFlags)
	})
	t.Run("Google", func(t *testing.T) {
		server := gcstest.For(t)
		backUpAndRestore(t, server.Endpoint, server.BrokerFlags)
	})
}

// backUpAndRestore backs up a tiered and a local topic while the store fails, and restores them into a new cluster.
func backUpAndRestore(t *testing.T, endpoint string, flags func(endpoint, prefix string) []string, extra ...string) {
	if os.Getenv("FLOTILLA_BINARY") == "" {
		t.Fatal("FLOTILLA_BINARY is not set: run make test-object-store")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	proxy := storetest.NewProxy(t, endpoint, 1)
	store := append(flags(proxy.Endpoint, "a/b"), extra...)
	var records strings.Builder
	for i := 0; records.Len() < 14<<20; i++ { // more than one part, even if it is compressed
		fmt.Fprintf(&records, "%d %s\n", i, randomText(1000))
	}

	original := startCluster(ctx, t, 3, store)
	original.run(t, "", "topic create local --partitions 1")
	original.run(t, "", "topic create tiered --partitions 1 --set remote.storage.enable=true "+
		"--set segment.bytes=1048576 --set local.retention.bytes=1048576")
	proxy.SetFaults(objectstore.Faults{Unavailable: .05, Truncate: .05, LoseResponse: .05, Delay: .2,
		DelayMax: time.Second / 50})
	original.run(t, records.String(), "produce local")
	original.run(t, records.String(), "produce tiered")
	original.awaitEviction(t, "tiered")
	eventually(ctx, t, func() error {
		_, err := flotilla(ctx, "", "backup", "create", "--brokers", original.brokers)
		return err
	})
	must(t, original.procs.StopAll(time.Minute))

	proxy.SetFaults(objectstore.Faults{})
	_, err := flotilla(ctx, "", slices.Concat([]string{"backup", "verify", "latest"}, store)...)
	must(t, err)
	restored := startCluster(ctx, t, 1, append(store, "--restore-from", "latest"))
	for _, topic := range []string{"local", "tiered"} {
		if got := restored.run(t, "", "consume "+topic+` --until end --format %s\n`); got != records.String() {
			t.Errorf("%s has %d bytes after the restore, which differ from the %d produced", topic, len(got), records.Len())
		}
	}
}

func randomText(size int) string {
	var text strings.Builder
	for text.Len() < size {
		text.WriteString(rand.Text())
	}
	return text.String()
}

// cluster is broker processes, which end with the test.
type cluster struct {
	ctx     context.Context
	procs   *procs.Cluster
	brokers string
}

func startCluster(ctx context.Context, t *testing.T, brokers int, flags []string) cluster {
	p, err := procs.New(os.Getenv("FLOTILLA_BINARY"), brokers, append([]string{"--fast-gossip"}, flags...)...)
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			for i := range brokers {
				t.Logf("the log of broker %d ends with:\n%s", i+1, p.LogTail(i))
			}
		}
		_ = p.Close()
	})
	must(t, p.StartAll(ctx))
	return cluster{ctx: ctx, procs: p, brokers: strings.Join(p.Addrs(), ",")}
}

func (c cluster) run(t *testing.T, input, command string) string {
	t.Helper()
	output, err := flotilla(c.ctx, input, append(strings.Fields(command), "--brokers", c.brokers)...)
	must(t, err)
	return output
}

func (c cluster) awaitEviction(t *testing.T, topic string) {
	cl, err := client.New(c.procs.Addrs())
	must(t, err)
	defer cl.Close()
	eventually(c.ctx, t, func() error {
		storage, err := cl.Admin().DescribeTopicStorage(c.ctx, topic)
		if sizes := storage.Partitions[0]; err == nil && sizes.RemoteBytes <= sizes.LocalBytes {
			return fmt.Errorf("too little of %s is evicted: %+v", topic, sizes)
		}
		return err
	})
}

func flotilla(ctx context.Context, input string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, os.Getenv("FLOTILLA_BINARY"), args...)
	cmd.Env = []string{} // the command refuses unknown FLOTILLA_ variables
	var stderr strings.Builder
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &stderr
	output, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%v: %w: %s", args, err, &stderr)
	}
	return string(output), nil
}

func eventually(ctx context.Context, t *testing.T, try func() error) {
	t.Helper()
	for err := try(); err != nil; err = try() {
		select {
		case <-time.After(200 * time.Millisecond):
		case <-ctx.Done():
			t.Fatal(err)
		}
	}
}
