package metadata

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
)

// restoreOf returns a machine that awaits a restore, and the command that restores a sizedState with one partition.
func restoreOf(t *testing.T, s *State) (*fsm, *RestoreCluster) {
	data, err := s.Export()
	if err != nil {
		t.Fatal(err)
	}
	f, empty := newFSM(), sizedState(t, 3, 0, 0, 0)
	empty.Restored = &Restored{}
	f.state.Store(empty)
	return f, &RestoreCluster{Origin: Origin{Backup: "b"}, Metadata: data,
		Assignments: map[string][][]api.BrokerID{"topic-0": {{0, 1, 2}}}}
}

func applyEntries(t *testing.T, f *fsm, commands ...Command) error {
	for _, c := range commands {
		data, err := encodeCommand(randomName(), c)
		if err != nil || len(data) > maxCommandBytes {
			t.Fatalf("a command of %d bytes: %v", len(data), err)
		}
		if err := f.Apply(&raft.Log{Index: f.index.Load() + 1, Data: data}).(outcome).err(); err != nil {
			return err
		}
	}
	return nil
}

func TestRestoreOfLargeMetadata(t *testing.T) {
	s, random := sizedState(t, 3, 1, 1, 0).Complete(), rand.NewChaCha8([32]byte{})
	s.GroupSettings = map[string]map[string]string{}
	for i := range 13_000 {
		var value [700]byte
		_, _ = random.Read(value[:])
		s.GroupSettings[fmt.Sprint("g", i)] = map[string]string{"tag.x": base64.StdEncoding.EncodeToString(value[:])}
	}
	f, cmd := restoreOf(t, s)
	parts, err := cmd.Split()
	if err != nil || len(parts) < 6 {
		t.Fatalf("%d parts, error %v", len(parts), err)
	}
	err = applyEntries(t, f, parts...)
	if got := f.state.Load().Complete(); err != nil || !maps.EqualFunc(got.GroupSettings, s.GroupSettings, maps.Equal) {
		t.Errorf("restored %d groups, error %v", got.GroupCount(), err)
	}
}

func TestInterruptedRestore(t *testing.T) {
	f, cmd := restoreOf(t, sizedState(t, 3, 1, 1, 5))
	data, _ := json.Marshal(cmd)
	first, second := splitRestore(data, 100), splitRestore(data, 90)
	if err := applyEntries(t, f, slices.Concat(first[:2], second[:2])...); err != nil || !f.state.Load().AwaitsRestore() {
		t.Fatalf("after incomplete attempts: %+v, error %v", f.state.Load().Restored, err)
	}
	for _, stray := range []Command{first[2], second[1], second[3]} {
		if err := applyEntries(t, f, stray); api.CodeOf(err) != api.CodeControllerNotAvailable {
			t.Fatalf("a part out of turn: %v", err)
		}
	}
	var stored bytes.Buffer
	if err := (&snapshot{FormatVersion: snapshotVersion, State: f.state.Load()}).write(&stored); err != nil {
		t.Fatal(err)
	}
	f = newFSM()
	if err := f.Restore(io.NopCloser(&stored)); err != nil {
		t.Fatal(err)
	}
	err := applyEntries(t, f, slices.Concat(second[2:], first[:1])...)
	if s := f.state.Load(); err != nil || *s.Restored != (Restored{Backup: "b", Paused: true}) ||
		s.SubscriptionCount(s.Topic("topic-0").SubscribedAs()) != 5 {
		t.Errorf("after the last part: %+v with %d groups, error %v", s.Restored, s.GroupCount(), err)
	}
}
