package conformance

import (
	"fmt"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"

	"github.com/flotilla-log/flotilla/scripts/procs/clienttest"
)

const flinkKeys, flinkRound = 20, 25 // a round has that many records of each key

// TestFlink requires each record exactly once, across a split and the kill of each broker. It does not check the order,
// because FlinkKinesisConsumer starts on children before it has finished their parent.
func TestFlink(t *testing.T) {
	for _, reader := range []string{"POLLING", "EFO"} {
		t.Run(reader, func(t *testing.T) { flinkReads(t, reader) })
	}
}

func flinkReads(t *testing.T, reader string) {
	cluster, ctx, name := clienttest.Start(t, "kinesis"), t.Context(), new("flink")
	k := goClient(cluster.Direct["kinesis"][0])
	_, err := k.CreateStream(ctx, &kinesis.CreateStreamInput{StreamName: name, ShardCount: new(int32(1))})
	clienttest.Must(t, err)
	await := startFlink(t, cluster.Balanced["kinesis"], *name, reader)

	written, shards := 0, map[string]bool{}
	put := func() {
		in := &kinesis.PutRecordsInput{StreamName: name}
		for range flinkKeys * flinkRound {
			in.Records = append(in.Records, types.PutRecordsRequestEntry{PartitionKey: new(fmt.Sprint(written % flinkKeys)),
				Data: fmt.Append(nil, written)})
			written++
		}
		out, err := k.PutRecords(ctx, in)
		clienttest.Must(t, err)
		for _, r := range out.Records {
			if r.ErrorCode != nil {
				t.Fatal(*r.ErrorMessage)
			}
			shards[*r.ShardId] = true
		}
	}
	put()
	await(written)
	put()
	_, err = k.SplitShard(ctx, &kinesis.SplitShardInput{StreamName: name, ShardToSplit: new("shardId-000000000000"),
		NewStartingHashKey: new("170141183460469231731687303715884105728")})
	clienttest.Must(t, err)
	for i := range clienttest.Brokers {
		k = goClient(cluster.Direct["kinesis"][(i+1)%clienttest.Brokers]) // a retry of the SDK could store a record twice
		put()
		cluster.Kill(i)
		put()
		await(written)
		clienttest.Must(t, cluster.Start(ctx, i))
	}
	put()
	if await(written); len(shards) != 3 {
		t.Errorf("the records went to %v", shards)
	}
}

// startFlink returns a function that checks Flink's output up to a total number of records.
func startFlink(t *testing.T, addr, stream, reader string) (await func(total int)) {
	cmd := sdk(t, addr, "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Djava.io.tmpdir="+t.TempDir(),
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "--add-opens=java.base/java.util=ALL-UNNAMED",
		"--add-opens=java.base/java.lang=ALL-UNNAMED", "-cp", clienttest.Built("kinesis-flink/*"), "Flink.java",
		stream, reader)
	lines, read, seen := outputOf(t, cmd), 0, map[int]bool{}
	return func(total int) {
		for ; read < total; read++ {
			var n int
			if _, err := fmt.Fscanln(lines, &n); err != nil || n >= total || seen[n] {
				t.Fatalf("after %d of %d records: record %d is unexpected: %v", read, total, n, err)
			}
			seen[n] = true
		}
		t.Logf("Flink has read %d records", read)
	}
}
