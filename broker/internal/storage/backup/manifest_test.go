package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/raftlog"
)

// decodeManifest returns the outline of a manifest, with its ranges.
func decodeManifest(data []byte) (*manifest, error) {
	return scanManifest(context.Background(), func(context.Context) io.Reader { return bytes.NewReader(data) }, keepRanges)
}

func (m *manifest) encode() ([]byte, error) {
	return frameManifest(header{Format: manifestFormat, Level: m.state.Level, Info: m.info}, m.writeBody)
}

func frameManifest(h header, writeBody func(io.Writer) error) ([]byte, error) {
	var s spool
	defer s.close()
	framed, err := frameTo(&s, h, writeBody)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(framed.open())
}

func writing(text []byte) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := w.Write(text)
		return err
	}
}

// testdata/level9 is a store with two backups of a broker: see TestRestoreStoredBackup in package e2e.
func storedManifest(t testing.TB) (*manifest, []byte) {
	t.Helper()
	found, err := find(t.Context(), objectstore.NewDir("testdata/level9"), "", Latest)
	if err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile("testdata/level9/" + found.Name)
	if err != nil {
		t.Fatal(err)
	}
	m, err := decodeManifest(data)
	if err != nil {
		t.Fatal(err)
	}
	return m, data
}

func TestManifestDetectsEveryChangedByte(t *testing.T) {
	_, data := storedManifest(t)
	for i := range data {
		changed := slices.Clone(data)
		changed[i] ^= 1 << (i % 8)
		for _, bad := range [][]byte{changed, data[:i]} {
			if _, err := decodeManifest(bad); !errors.Is(err, errCorrupt) {
				t.Fatalf("byte %d: %v", i, err)
			}
		}
	}
}

func TestManifestMustBeComplete(t *testing.T) {
	for name, change := range map[string]func(*manifest, *partitionLog){
		"no log":         func(m *manifest, _ *partitionLog) { clear(m.Logs) },
		"no first range": func(_ *manifest, l *partitionLog) { l.Ranges = l.Ranges[1:] },
		"no last range":  func(_ *manifest, l *partitionLog) { l.Ranges = l.Ranges[:1] },
		"foreign object": func(_ *manifest, l *partitionLog) { l.Cut.Object = "other/backup/data/x" },
		"parent folder":  func(_ *manifest, l *partitionLog) { l.Cut.Object += "/../../x" },
		"no metadata":    func(m *manifest, _ *partitionLog) { m.Metadata = nil },
	} {
		m, _ := storedManifest(t)
		change(m, m.Logs[m.state.Topics["t"].Partitions[0].Group])
		data, _ := m.encode()
		if _, err := decodeManifest(data); !errors.Is(err, errCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A restore looks up every partition, so a lookup must not copy the topics.
func TestLogLookup(t *testing.T) {
	m, _ := storedManifest(t)
	topic := m.state.Topic("t")
	if m.logOf(topic.ID, 0) != m.Logs[topic.Partitions[0].Group] || m.logOf([16]byte{}, 0) != nil ||
		m.logOf(topic.ID, int32(len(topic.Partitions))) != nil {
		t.Error("a lookup returned the wrong log")
	}
	if n := testing.AllocsPerRun(10, func() { m.logOf(topic.ID, 0) }); n > 0 {
		t.Errorf("a lookup makes %v allocations", n)
	}
}

func TestManifestOfLaterRelease(t *testing.T) {
	for _, h := range []header{{Format: manifestFormat + 1}, {Format: manifestFormat, Level: 200}} {
		data, _ := frameManifest(h, writing(nil))
		if _, err := decodeManifest(data); !errors.Is(err, raftlog.ErrNewerFormat) {
			t.Errorf("%+v: %v", h, err)
		}
	}
}

// FuzzManifest tries its input as a whole manifest, and as a body with valid checksums.
func FuzzManifest(f *testing.F) {
	stored, data := storedManifest(f)
	body, _ := json.Marshal(stored)
	f.Add(data)
	f.Add(body)
	f.Fuzz(func(t *testing.T, input []byte) {
		framed, _ := frameManifest(header{Format: manifestFormat, Info: stored.info}, writing(input))
		for _, data := range [][]byte{input, framed} {
			m, err := decodeManifest(data)
			if err == nil {
				err = m.count()
			}
			if err == nil {
				err = m.verify(t.Context(), objectstore.NewDir("testdata/level9"), m.state.SortedTopics(), 0, new(meter))
			}
			if err != nil && !Unusable(err) {
				t.Fatalf("a restore would retry for ever: %v", err)
			}
		}
	})
}
