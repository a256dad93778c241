package backup

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/flotilla-log/flotilla/proto/record/crc"
)

func TestSpoolReadsAcrossItsFileAndItsMemory(t *testing.T) {
	s, content := &spool{dir: t.TempDir()}, make([]byte, 5*spoolMemoryBytes/2)
	defer s.close()
	_, _ = rand.NewChaCha8([32]byte{}).Read(content)
	rng := rand.New(rand.NewPCG(1, 2))
	for written := 0; written < len(content); {
		n, err := s.Write(content[written:min(written+1+rng.IntN(100_000), len(content))])
		written += n
		from := rng.IntN(written)
		got := make([]byte, written-from)
		if err := errors.Join(err, s.read(got, int64(from))); err != nil || !bytes.Equal(got, content[from:written]) {
			t.Fatalf("bytes %d to %d differ: %v", from, written, err)
		}
	}
	if err := s.read(make([]byte, 2), s.size()-1); !errors.Is(err, errSpoolCorrupt) {
		t.Errorf("a read beyond the end: %v", err)
	}
}

func TestOnlyALargeSpoolNeedsItsDirectory(t *testing.T) {
	s := &spool{dir: filepath.Join(t.TempDir(), "missing")}
	if _, err := s.Write(make([]byte, spoolMemoryBytes)); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Write([]byte{0}); !errors.Is(err, os.ErrNotExist) {
		t.Error(err)
	}
}

// FuzzPagedList reads a list from a page and a place that another broker has sent.
func FuzzPagedList(f *testing.F) {
	const line = `{"object":"a","info":{"Size":1}}` + "\n"
	f.Add([]byte(line), int64(0), int64(len(line)))
	f.Add([]byte(line), int64(-1), int64(1<<62))
	f.Fuzz(func(t *testing.T, page []byte, offset, length int64) {
		var s spool
		defer s.close()
		if err := s.addPage(0, page); err != nil {
			return
		}
		received := logs{1: {}}
		received.attach(places{1: {Tiered: section{Offset: offset, Bytes: length, CRC: crc.Sum(page)}}}, &s)
		l, err := received[1].inMemory()
		if err == nil && len(l.Tiered) > len(page) {
			t.Errorf("%d bytes have %d extents", len(page), len(l.Tiered))
		}
	})
}
