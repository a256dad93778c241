package conformance

import (
	"bufio"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker/brokertest/s3test"
	flotilla "github.com/flotilla-log/flotilla/client"
)

// The Java consumer replays a topic with ten times its local size from offset 0, while the store fails and leaders are
// killed. It has no reset policy, so one OFFSET_OUT_OF_RANGE would end it.
func TestTieredReplay(t *testing.T) {
	const topic, records, kills = "history", 24_000, 3
	jars := cache("tools", "lib", "*")
	if found, _ := filepath.Glob(jars); len(found) == 0 {
		t.Skip("Kafka's tools are not installed")
	}
	server, seed := s3test.For(t), uint64(time.Now().UnixNano())
	t.Log("seed", seed)
	proxy := server.Proxy(t, seed)
	proxy.SetFaults(s3test.Faults{Unavailable: .1, Truncate: .1, LoseResponse: .1, Delay: .2, DelayMax: time.Second / 5})
	c := startWith(t, nil, server.BrokerFlags(proxy.Endpoint, "replay")...)
	c.createTopic(t, topic, 1, "remote.storage.enable", "true", "segment.bytes", "1048576",
		"local.retention.bytes", "1048576")
	value := func(i int) string { return fmt.Sprintf("%01100d", i) }
	producer := c.client(t, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(64<<10))
	for i := 0; i < records; {
		var batch []*kgo.Record
		for ; len(batch) < 100; i++ {
			batch = append(batch, &kgo.Record{Topic: topic, Value: []byte(value(i))})
		}
		if err := producer.ProduceSync(testContext(t), batch...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if i == records/2 {
			killLeader(t, c, topic) // during uploads
		}
	}
	awaitEvicted(t, c, topic)

	cmd := toolCommand(t, jars, fmt.Sprintf("kafka-console-consumer --bootstrap-server %s --topic %s --partition 0 "+
		"--offset 0 --max-messages %d --command-property auto.offset.reset=none --formatter-property print.offset=true",
		c.seeds()[0], topic, records))
	var stderr tail
	cmd.Stderr = &stderr
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	read := 0
	for lines := bufio.NewScanner(out); lines.Scan(); read++ { // the pipe holds the consumer back during a kill
		if lines.Text() != fmt.Sprintf("Offset:%d\t%s", read, value(read)) {
			t.Fatalf("record %d is %.40q", read, lines.Text())
		}
		if read%(records/kills) == 1000 { // the new leader begins with an empty cache and no store
			proxy.SetDown(true)
			killLeader(t, c, topic)
			time.AfterFunc(3*time.Second, func() { proxy.SetDown(false) })
		}
	}
	if err := cmd.Wait(); err != nil || read != records {
		t.Fatalf("read %d of %d records: %v\n%s", read, records, err, &stderr)
	}
	t.Logf("the store refused %d of %d requests", proxy.Refused(), proxy.Requests())
}

// killLeader kills the leader of partition 0, and starts it again.
func killLeader(t *testing.T, c *cluster, topic string) {
	id := c.leader(t, topic, 0)
	c.kill(id)
	if err := c.procs.Start(testContext(t), int(id)-1); err != nil {
		t.Fatal(err)
	}
}

func awaitEvicted(t *testing.T, c *cluster, topic string) {
	cl, err := flotilla.New(c.procs.Addrs())
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	eventually(t, "the remote part is ten times the local part", func() error {
		s, err := cl.Admin().DescribeTopicStorage(testContext(t), topic)
		if p := s.Partitions[0]; p.RemoteBytes <= 10*p.LocalBytes {
			return fmt.Errorf("%+v, %v", p, err)
		}
		t.Logf("%+v", s.Partitions[0])
		return nil
	})
}
