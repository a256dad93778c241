package conformance

import (
	"bufio"
	"bytes"
	"fmt"
	"os/exec"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"

	"github.com/flotilla-log/flotilla/scripts/procs/clienttest"
)

const kclWorkers, kclKeys, kclRound = 3, 40, 5 // a round has that many records of each key

// TestKCL has several workers of the Kinesis Client Library read across a split, a merge and the kill of a broker. KCL
// repeats records after a lease moves, so the test requires that each key's records first arrive in order.
func TestKCL(t *testing.T) {
	cluster := clienttest.Start(t, "kinesis")
	for _, reader := range []string{"POLLING", "EFO"} {
		t.Run(reader, func(t *testing.T) { kclReads(t, cluster, reader) })
	}
}

func kclReads(t *testing.T, cluster *clienttest.Cluster, reader string) {
	ctx, name, k := t.Context(), new("kcl-"+reader), goClient(cluster.Direct["kinesis"][0])
	shard := func(n int) *string { return new(fmt.Sprintf("shardId-%012d", n)) }
	_, err := k.CreateStream(ctx, &kinesis.CreateStreamInput{StreamName: name, ShardCount: new(int32(2))})
	clienttest.Must(t, err)
	app := startKCL(t, cluster.Balanced["kinesis"], *name, reader)
	written := 0
	put := func() {
		in := &kinesis.PutRecordsInput{StreamName: name}
		for range kclKeys * kclRound {
			in.Records = append(in.Records, types.PutRecordsRequestEntry{PartitionKey: new(fmt.Sprint(written % kclKeys)),
				Data: fmt.Append(nil, written)})
			written++
		}
		out, err := k.PutRecords(ctx, in)
		clienttest.Must(t, err)
		if *out.FailedRecordCount > 0 {
			t.Fatalf("%d records were not stored", *out.FailedRecordCount)
		}
	}
	awaitActive := func() {
		waiter := kinesis.NewStreamExistsWaiter(k,
			func(o *kinesis.StreamExistsWaiterOptions) { o.MinDelay, o.MaxDelay = 50*time.Millisecond, time.Second })
		clienttest.Must(t, waiter.Wait(ctx, &kinesis.DescribeStreamInput{StreamName: name}, time.Minute))
	}
	put()
	app.await(written)

	// The test does not wait for the workers here, so children can have records before their parents are finished.
	put()
	_, err = k.SplitShard(ctx, &kinesis.SplitShardInput{StreamName: name, ShardToSplit: shard(0),
		NewStartingHashKey: new("85070591730234615865843651857942052864")}) // 2^126
	clienttest.Must(t, err)
	awaitActive()
	put()
	_, err = k.MergeShards(ctx,
		&kinesis.MergeShardsInput{StreamName: name, ShardToMerge: shard(3), AdjacentShardToMerge: shard(1)})
	clienttest.Must(t, err)
	awaitActive()
	put()
	app.await(written)

	for len(app.workers) < 2 { // KCL spreads the leases in its own time
		put()
		app.await(written)
	}

	cluster.Kill(1)
	put()
	app.await(written)
	clienttest.Must(t, cluster.Start(ctx, 1))
	if len(app.shards) != 5 {
		t.Errorf("the workers %v have read the shards %v", app.workers, app.shards)
	}
}

// kclApp checks the output of Kcl.java. Record n has the key n % kclKeys.
type kclApp struct {
	t               *testing.T
	lines           *bufio.Reader
	arrived         [kclKeys]int // the number of different records of each key
	total, repeated int
	workers, shards map[string]bool
}

func startKCL(t *testing.T, addr, stream, reader string) *kclApp {
	emulator := sdk(t, addr, "python3", "dynamodb.py")
	emulator.Env = append(emulator.Env, "PYTHONPATH="+clienttest.Built("kinesis-moto"))
	var port int
	if _, err := fmt.Fscanln(outputOf(t, emulator), &port); err != nil {
		t.Fatalf("the emulator of DynamoDB has not started: %v", err)
	}
	workers := sdk(t, addr, "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", clienttest.Built("kinesis-kcl/*"), "Kcl.java",
		stream, reader, fmt.Sprint("http://127.0.0.1:", port), fmt.Sprint(kclWorkers))
	return &kclApp{t: t, lines: outputOf(t, workers), workers: map[string]bool{}, shards: map[string]bool{}}
}

// outputOf starts a command that runs until the test ends.
func outputOf(t *testing.T, cmd *exec.Cmd) *bufio.Reader {
	var log bytes.Buffer
	cmd.Stderr = &log
	stdout, err := cmd.StdoutPipe()
	clienttest.Must(t, err)
	clienttest.Must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Wait() // the end of the test has killed it
		if t.Failed() {
			t.Log(&log)
		}
	})
	return bufio.NewReader(stdout)
}

// await reads until a total number of different records has arrived.
func (a *kclApp) await(total int) {
	for a.total < total {
		var worker, shard string
		var n int
		if _, err := fmt.Fscanln(a.lines, &worker, &shard, &n); err != nil {
			a.t.Fatalf("after %d of %d records: %v", a.total, total, err)
		}
		a.workers[worker], a.shards[shard] = true, true
		switch key, place := n%kclKeys, n/kclKeys; {
		case place > a.arrived[key]:
			a.t.Fatalf("%s got record %d of key %d from %s before record %d", worker, place, key, shard, a.arrived[key])
		case place < a.arrived[key]:
			a.repeated++
		default:
			a.arrived[key]++
			a.total++
		}
	}
	a.t.Logf("%d workers have read %d records, and repeated %d", len(a.workers), a.total, a.repeated)
}
