//lint:file-ignore SA1019 The deprecated names are what is tested.

package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/controller"
	"github.com/flotilla-log/flotilla/broker/group"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition/stable/boltfile"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
	"github.com/flotilla-log/flotilla/raftlog"
)

var _ func(*raftlog.Log, record.Offset, record.Offset, int) (raftlog.ReadResult, error) = (*raftlog.Log).ReadBatches

// TestDeprecatedNames calls the packages as a program written for the first release does.
func TestDeprecatedNames(t *testing.T) {
	keyless := recordtest.Batch(1, 10, recordtest.Keys(func(int) []byte { return nil }))
	if err := record.ValidateRecords(keyless, 1<<20); err != nil || record.ValidateRecords(keyless, 1<<20, true) == nil {
		t.Errorf("ValidateRecords must ask for keys only when told to: %v", err)
	}
	e := api.Endpoint{Kafka: map[string]string{api.DefaultKafkaListener: "a:1"}}
	if e.KafkaAt(api.DefaultKafkaListener) != "a:1" || e.KafkaAt("OTHER") != "" {
		t.Error("KafkaAt does not return the listener's address")
	}
	if _, _, err := group.DecodeCommand(nil); !errors.Is(err, group.ErrMalformed) {
		t.Errorf("an empty command: %v", err)
	}
	if _, _, err := group.DecodeCommand([]byte{group.Commands | 0x0F}); !errors.Is(err, group.ErrNewerFormat) {
		t.Errorf("a command of a later release: %v", err)
	}
	if !reflect.DeepEqual(metadata.DescribeSettings(nil), metadata.DescribeSettings(nil, 1)) {
		t.Error("DescribeSettings does not default to one replica")
	}
	if _, err := boltfile.Parse([]byte("text")); !errors.Is(err, boltfile.ErrDamaged) {
		t.Errorf("Parse of text: %v", err)
	}
	if _, err := boltfile.Read(filepath.Join(t.TempDir(), "missing")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("Read of a missing file: %v", err)
	}

	s := &metadata.State{
		Brokers: map[api.BrokerID]*metadata.Broker{1: {ID: 1}, 2: {ID: 2, Draining: true, AwaySinceMs: 1}},
		Topics: map[string]*metadata.Topic{"t": {Partitions: []*metadata.Partition{
			{Replicas: []metadata.Replica{{Broker: 1}}}}}},
	}
	if n := controller.ReplicasOn(s, 1); n != 1 {
		t.Errorf("ReplicasOn: %d, want 1", n)
	}
	if ids := controller.Forget(controller.View{State: s}, controller.Limits{}); len(ids) != 1 || ids[0] != 2 {
		t.Errorf("Forget: %v, want broker 2", ids)
	}
}
