package e2e

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// A backup has messages in outboxes, and some of them also in the log. After a restore, the log has each of them once.
func TestRestoreStoresOutboxesOnce(t *testing.T) {
	t.Parallel()
	const reserve = 64 << 10
	store, disk := objectstore.NewMemory(1), vfs.NewFaulty(vfs.Unsynced(vfs.OS()))
	start := func(backup string) suite {
		return suite{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
			withMQTT(cfg)
			cfg.Seams.PartitionFS, cfg.DiskReserve = disk, reserve
			cfg.Seams.ObjectStore, cfg.RestoreFrom = store, backup
		}})}
	}
	s := start("")
	publish := func(topic string, id uint16, payload string) *device {
		return s.dial(1, packet.V5).connect(packet.Login{ClientID: topic}, number(packet.SessionExpiry, 600)).send(
			packet.Packet{Type: packet.Publish, QoS: 2, ID: id, Retain: true, Topic: topic, Payload: []byte(payload)})
	}
	topics := map[string]string{"stored": "CreateTime", "restamped": "LogAppendTime", "missing": "LogAppendTime"}
	for topic, timestamps := range topics {
		s.cluster.CreateTopic(topic, 1, 1, mqtt.FiltersSetting, topic, "message.timestamp.type", timestamps)
		if publish(topic, 1, "first").want(packet.PubRec, 0); topic != "missing" {
			s.appendAsOutbox(topic, "second")
			publish(topic, 2, "second").ping() // the message now precedes the commands below
		}
	}
	large := strings.Repeat("x", reserve/8) // the next append checks the free space
	s.cluster.Produce("missing", 0, large)
	disk.SetFreeBytes(reserve / 2)
	publish("missing", 2, "second").want(packet.Disconnect, packet.ServerBusy)
	admin, err := client.New([]string{s.cluster.Broker(1).GRPCAddr()})
	must(t, err)
	defer admin.Close()
	backup, err := admin.Admin().CreateBackup(t.Context(), client.BackupOptions{})
	must(t, err)
	s.cluster.Crash(1)

	disk.SetFreeBytes(1 << 40)
	s = start(backup.ID)
	for topic := range topics {
		s.clean(1).subscribe(topic).receive(topic, "second")
		publish(topic, 2, "second").want(packet.PubRec, 0)
		publish(topic, 3, "third").want(packet.PubRec, 0)
		var got []string
		for _, r := range s.cluster.ReadAll(topic, 0) {
			if !strings.HasPrefix(string(r.Value), "x") {
				got = append(got, string(r.Value))
			}
		}
		if !slices.Equal(got, []string{"first", "second", "third"}) {
			t.Errorf("topic %s has %q", topic, got)
		}
	}
}

// appendAsOutbox stores an outbox's second batch, like an attempt whose outcome the coordinator has not recorded. An
// extra record keeps it that way: the partition answers each retry with CodeDuplicateSequence, and no offset.
func (s suite) appendAsOutbox(topic, payload string) {
	b, tp := s.cluster.Broker(1), api.TopicPartition{Topic: topic}
	read, err := b.Fetch(s.Context(), api.FetchRequest{MaxBytes: 1 << 20,
		Partitions: []api.FetchPartition{{TopicPartition: tp, MaxBytes: 1 << 20}}})
	must(s.T, err)
	must(s.T, read[0].Err)
	h, err := record.ParseHeader(read[0].Batches[0])
	must(s.T, err)
	published := time.Now().Add(5 * time.Minute) // not before the message, which is yet to come
	_, err = b.Append(s.Context(), api.AppendRequest{TopicPartition: tp, Batch: recordtest.Strings([]string{payload, "x"},
		recordtest.Producer(h.ProducerID, h.ProducerEpoch+1, 0), recordtest.Time(published.UnixMilli()))})
	must(s.T, err)
}
