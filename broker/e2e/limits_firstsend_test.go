package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// firstSend is a protocol's answer to the first send that meets a full disk.
type firstSend struct {
	name string // also of its destination
	// connect creates the destination. Its result sends one message, and returns the first answer as an error.
	connect func(s *sendTrial, name string) (send func() error)
	want    []string // parts of that error
	// stored is the number of messages that its topic has in the end, if the refusal says whether the last is stored.
	stored int64
}

var firstSends = []firstSend{
	{"grpc", grpcSender, []string{"STORAGE_FULL", "disk is full"}, 1},
	{"kafka", kafkaSender, []string{"KAFKA_STORAGE_ERROR"}, 1},
	{"http", httpSender, []string{"507", "disk is full"}, 1},
	{"http-queue", httpQueueSender, []string{"STORAGE_FULL", "disk is full"}, 1},
	{"sqs", sqsSender, []string{"503", "ServiceUnavailable", "disk is full"}, 1},
	{"kinesis", kinesisSender, []string{"ProvisionedThroughputExceededException", "disk is full"}, 1},
	{"pubsub", pubsubSender, []string{"503", "UNAVAILABLE", "disk is full"}, 1},
	{"amqp", amqpSender, []string{"connection.blocked: low on disk"}, 2},
	{"amqp-tx", amqpTxSender, []string{"connection.blocked: low on disk"}, 2},
	{"amqp10", amqp10Sender, []string{"amqp:resource-limit-exceeded", "disk is full"}, 1},
	{"openwire", openWireSender, []string{"ExceptionResponse", "ResourceAllocationException", "disk is full"}, 1},
	{"stomp", stompSender, []string{"ERROR", "disk is full"}, 1},
	{"mqtt", mqttSender, []string{"DISCONNECT 0x89", "disk is full"}, 0},
	{"pulsar", pulsarSender, []string{"PersistenceError for the send and the reconnection", "disk is full"}, 1},
}

// Each client has stored one message, sends one more when the disk is full, and waits for the answer.
func TestFirstSendToFullDisk(t *testing.T) {
	t.Parallel()
	const reserve = 1 << 20
	disk := vfs.NewFaulty(vfs.Unsynced(vfs.OS()))
	log, err := os.Create(filepath.Join(t.TempDir(), "broker.log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, AMQP: true, Tune: func(cfg *broker.Config) {
		cfg.Logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Info, Output: log})
		cfg.Seams.PartitionFS, cfg.DiskReserve = disk, reserve
		for _, protocol := range []string{"http", "sqs", "kinesis", "pubsub", "openwire", "stomp", "mqtt", "pulsar"} {
			if err := cfg.SetOption(protocol+"-addr", "127.0.0.1:0"); err != nil {
				t.Error(err)
			}
		}
	}})
	s := &sendTrial{T: t, c: c}
	var sends []func() error
	for _, p := range firstSends {
		send := p.connect(s, p.name)
		if err := send(); err != nil {
			t.Fatalf("%s, while there is space: %v", p.name, err)
		}
		sends = append(sends, send)
	}
	// A send that expects no answer is not lost: it waits for space.
	unanswered := stompConnection(s)
	s.ok(unanswered.send("stomp-unanswered", true))

	disk.SetFreeBytes(reserve / 2)
	c.Eventually("all replicas know of the full disk", s.allReplicasFull)
	c.Eventually("the log tells of the full disk", loggedOnce(log, "this broker refuses new records"))
	s.ok(unanswered.send("stomp-unanswered", false))
	var wg sync.WaitGroup
	for i, p := range firstSends {
		wg.Go(func() {
			answer := fmt.Sprint(sends[i]())
			for _, part := range p.want {
				if !strings.Contains(answer, part) {
					t.Errorf("%s: the answer lacks %q: %s", p.name, part, answer)
				}
			}
		})
	}
	wg.Wait()
	// The queue is now known to be on a full disk, which refuses a send behind the waiting one.
	if err := stompConnection(s).send("stomp-unanswered", true); !strings.Contains(fmt.Sprint(err), "disk is full") {
		t.Errorf("a send behind one that waits: %v", err)
	}
	s.createWithoutAnySpace(disk)

	disk.Clear()
	c.Eventually("the log tells of the space", loggedOnce(log, "this broker accepts new records"))
	for _, resumed := range s.resumptions {
		s.ok(resumed())
	}
	s.ok(unanswered.Request("DISCONNECT\n\n"))
	for _, p := range append([]firstSend{{name: "stomp-unanswered", stored: 2}}, firstSends...) {
		if p.stored == 0 {
			continue
		}
		if got := c.Describe(p.name).Partitions[0].HighWatermark; got != p.stored {
			t.Errorf("%s has %d messages, want %d", p.name, got, p.stored)
		}
	}
}

// createWithoutAnySpace expects that a topic can be created from the reserve, and is refused when that is used up.
func (s *sendTrial) createWithoutAnySpace(disk *vfs.Faulty) {
	s.c.CreateTopic("from-the-reserve", 1, 1)
	disk.SetFreeBytes(0)
	_, err := s.c.Broker(1).CreateTopic(s.sendContext(), api.CreateTopicRequest{Name: "refused"})
	if api.CodeOf(err) != api.CodeStorageFull || !strings.Contains(err.Error(), "disk is full") {
		s.Errorf("creating a topic: %v", err)
	}
	if err := stompConnection(s).send("refused", true); !strings.Contains(fmt.Sprint(err), "disk is full") {
		s.Errorf("a send that has to create its queue: %v", err)
	}
	_, err = s.c.Broker(1).DescribeTopic(s.sendContext(), "refused")
	if api.CodeOf(err) != api.CodeUnknownTopicOrPartition {
		s.Errorf("describing the refused topic: %v", err)
	}
}

func (s *sendTrial) allReplicasFull() error {
	status, err := s.c.Broker(1).Status(s.Context())
	if err != nil {
		return err
	}
	full := 0
	for _, p := range status.Problems {
		if strings.Contains(p.Problem, "disk is full") {
			full++
		}
	}
	if full < status.Partitions {
		return fmt.Errorf("%d of %d do", full, status.Partitions)
	}
	return nil
}

func loggedOnce(log *os.File, words string) func() error {
	return func() error {
		text, err := os.ReadFile(log.Name())
		if n := strings.Count(string(text), words); n != 1 {
			return errors.Join(err, fmt.Errorf("%d lines say %q", n, words))
		}
		return nil
	}
}

// The only replica cannot write at all, and gives up its leadership. A message that it was storing stays in doubt.
func TestSendsWithoutLeaderOnFullDisk(t *testing.T) {
	t.Parallel()
	d := disks{1: vfs.NewFaulty(vfs.Unsynced(vfs.OS()))}
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, AMQP: true, Tune: func(cfg *broker.Config) {
		writeThrough(cfg)
		cfg.Seams.PartitionFS = d[1]
	}})
	s := &sendTrial{T: t, c: c}
	confirmed, failFast := amqpSender(s, "confirmed"), amqp10Sender(s, "fail-fast")
	s.ok(errors.Join(confirmed(), failFast()))
	d.fill(1)
	if err := confirmed(); !strings.Contains(fmt.Sprint(err), "connection.blocked") {
		t.Errorf("AMQP 0-9-1: %v", err)
	}
	refusal := fmt.Sprint(failFast())
	if !strings.Contains(refusal, "disk is full") {
		t.Errorf("AMQP 1.0: %s", refusal)
	}
	d.free(1)
	s.ok(s.resumptions[0]())
	c.Leader("fail-fast", 0)
	c.Eventually("a send succeeds again", failFast)
	if got := len(c.ReadAll("confirmed", 0)); got != 2 {
		t.Errorf("%d of 2 confirmed messages are stored", got)
	}
	if got := len(c.ReadAll("fail-fast", 0)); got < 2 {
		t.Errorf("%d of 2 accepted messages are stored", got)
	}
}
