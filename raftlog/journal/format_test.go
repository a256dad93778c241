package journal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"reflect"
	"testing"

	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// written is a disk after a crash, on which a file has some synced writes that only the journal is sure to have.
func written(t testing.TB, writes int) *vfs.Mem {
	t.Helper()
	disk := vfs.NewMem()
	check(t, disk.MkdirAll("/data"))
	j := mount(t, disk)
	f, err := j.Create(root + "/a")
	check(t, err)
	check(t, j.SyncDir(root))
	for i := range writes {
		_, err := f.WriteAt([]byte{byte('a' + i)}, int64(i))
		check(t, err)
		check(t, f.Datasync())
	}
	disk.Crash(nil)
	return disk
}

// TestDamage: what others follow was durable, so it is damage if it cannot be read. The last commit may be one that a
// crash has torn.
func TestDamage(t *testing.T) {
	for _, c := range []struct {
		at   int64
		want string // content of the file, or the error
	}{
		{3, ErrDamaged.Error()},              // the beginning of the journal
		{7, ErrNewerFormat.Error()},          // its version, with the right CRC: see below
		{3*block + 100, "abcdefgh"},          // zeros behind a frame
		{4*block + headerSize + 3, "damage"}, // a commit that others follow
		{10*block + headerSize, "abcdefg"},   // the last one
	} {
		disk := written(t, 8)
		f, err := disk.OpenFile("/data/journal")
		check(t, err)
		b := make([]byte, block)
		_, err = f.ReadAt(b, c.at/block*block)
		check(t, err)
		b[c.at%block] ^= 0x10
		if c.at == 7 {
			copy(b, fileHeadOf(b[len(magic)], b[8:16]))
		}
		_, err = f.WriteAt(b, c.at/block*block)
		check(t, err)
		check(t, f.Close())
		j, err := openViewed(t, disk)
		got := fmt.Sprint(err)
		if err == nil {
			data, _ := read(t, disk, root+"/a")
			got = string(data)
			j.Abandon()
		}
		if c.want == "damage" && !errors.Is(err, ErrDamaged) ||
			c.want != "damage" && !bytes.Contains([]byte(got), []byte(c.want)) {
			t.Errorf("byte %d changed: %s, want %s", c.at, got, c.want)
		}
	}
}

func FuzzDecodeRecords(f *testing.F) {
	whole := record{kind: kindWrite, path: "a/b", pos: 7, data: []byte("data")}
	f.Add(appendRecord(nil, whole))
	f.Add(appendRecord(nil, record{kind: kindGone, path: "../a"}))
	f.Fuzz(func(t *testing.T, b []byte) {
		records, err := decodeRecords(b)
		if err != nil {
			return
		}
		var again []byte
		for _, r := range records {
			again = appendRecord(again, r)
		}
		if !bytes.Equal(again, b) {
			t.Fatalf("%x was decoded and is %x", b, again)
		}
	})
}

// withValidChecksums returns a copy of a journal in which mutated frames reach the decoder. It also gives them the
// salt, which differs between the processes of a fuzzing run. A frame whose checksum begins with a zero stays as it is.
func withValidChecksums(data []byte, salt uint64) []byte {
	data = bytes.Clone(data)
	for pos := block; pos+headerSize <= len(data); pos += block {
		b := data[pos:]
		if b[8] == 0 {
			continue
		}
		binary.LittleEndian.PutUint64(b[16:], salt)
		if n, ok := frameLength(b, salt); ok && n <= int64(len(b)) {
			binary.LittleEndian.PutUint32(b[8:], crc32.Checksum(b[12:n], castagnoli))
		}
	}
	return data
}

func FuzzFindFrames(f *testing.F) {
	disk := written(f, 3)
	data, _ := read(f, disk, "/data/journal")
	salt, err := parseFileHead(data)
	check(f, err)
	f.Add(data[:8*block])
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) < 2*block {
			return
		}
		b = withValidChecksums(b, salt)
		s := &scanner{file: bytes.NewReader(b), size: int64(len(b)), salt: salt}
		err := s.findFrames()
		frames := s.frames
		if err != nil && !errors.Is(err, ErrDamaged) && !errors.Is(err, ErrNewerFormat) {
			t.Fatal(err)
		}
		for _, found := range frames {
			if _, err := s.validRecords(found); err != nil {
				t.Fatalf("commit %d was accepted, and cannot be replayed: %v", found.seq, err)
			}
		}
		for i := 1; i < len(frames); i++ {
			if frames[i].seq != frames[i-1].seq+1 || reflect.DeepEqual(frames[i], frames[i-1]) {
				t.Fatalf("%d after %d", frames[i].seq, frames[i-1].seq)
			}
		}
	})
}
