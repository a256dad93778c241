package stable

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

const memPath = "/d/votes.log"

func memFS(t testing.TB) *vfs.Mem {
	t.Helper()
	m := vfs.NewMem()
	check(t, m.MkdirAll("/d"))
	check(t, m.SyncDir("/"))
	return m
}

func openOn(t testing.TB, fs vfs.FS) *Store {
	t.Helper()
	s, err := OpenWith(Options{FS: fs, Path: memPath, fileSize: 4 << 10})
	check(t, err)
	t.Cleanup(func() { s.Close() })
	return s
}

// readable is all that a store answers.
func readable(s *Store) map[string]string {
	out := map[string]string{}
	for _, c := range s.all() {
		out[fmt.Sprint(c.group, " ", c.key)] = string(c.value)
	}
	return out
}

// vote has a group store what raft does when it votes, with values that tell the round.
func vote(s *Store, id transport.GroupID, round uint64) error {
	g := s.Group(id)
	return errors.Join(g.SetUint64([]byte(termKey), round), g.SetUint64([]byte(voteTermKey), round),
		g.Set([]byte(voteKey), fmt.Append(nil, "candidate-", round)))
}

// readFile is a file's content, without the zeros at its end but for a few.
func readFile(t testing.TB, fs vfs.FS) []byte {
	t.Helper()
	f, err := fs.Open(memPath)
	check(t, err)
	defer f.Close()
	data, err := readAll(f)
	check(t, err)
	_, _, end, err := replay(data)
	check(t, err)
	return data[:end+headerSize]
}

// A crash at any moment leaves everything that was acknowledged, and of the rest a first part. What was found once is
// there again after another crash.
func TestEveryCrash(t *testing.T) {
	m := memFS(t)
	rng := rand.New(rand.NewPCG(1, 2))
	var acked uint64
	var crashed []*vfs.Mem
	var least []uint64
	m.OnMutation(func(string) {
		crashed, least = append(crashed, m.CrashClone(rng), m.KillClone()), append(least, acked, acked)
	})
	s := openOn(t, m)
	const rounds = 40
	for round := uint64(1); round <= rounds; round++ {
		check(t, vote(s, 1, round))
		acked = round
	}
	m.OnMutation(nil)
	for i, fs := range crashed {
		s, err := OpenWith(Options{FS: fs, Path: memPath, fileSize: 4 << 10})
		if err != nil {
			t.Fatalf("crash %d of %d, with %d rounds acknowledged: %v", i, len(crashed), least[i], err)
		}
		got := readable(s)
		term, _ := s.Group(1).GetUint64([]byte(termKey))
		if term < least[i] || term > least[i]+1 {
			t.Fatalf("crash %d: term %d is there, %d was acknowledged", i, term, least[i])
		}
		fs.Crash(rng) // loses what is in the page cache only
		_ = s.Close()
		again := openOn(t, fs)
		if now := readable(again); !maps.Equal(got, now) {
			t.Fatalf("crash %d: %v was found, and %v after a power failure", i, got, now)
		}
		check(t, vote(again, 1, rounds+1))
		check(t, again.Close())
		if term, _ := openOn(t, fs).Group(1).GetUint64([]byte(termKey)); term != rounds+1 {
			t.Fatalf("crash %d: term %d after going on, not %d", i, term, rounds+1)
		}
	}
}

// A process is killed in the middle of writing the file anew; the next one votes; then the power fails.
func TestPowerFailsAfterAKill(t *testing.T) {
	m := memFS(t)
	var killed []*vfs.Mem
	m.OnMutation(func(string) { killed = append(killed, m.KillClone()) })
	s := openOn(t, m)
	for round := uint64(1); round <= 30; round++ {
		check(t, vote(s, 1, round))
	}
	m.OnMutation(nil)
	rng := rand.New(rand.NewPCG(3, 4))
	for i, fs := range killed {
		s := openOn(t, fs)
		check(t, vote(s, 1, 100))
		fs.Crash(rng)
		_ = s.Close()
		if term, _ := openOn(t, fs).Group(1).GetUint64([]byte(termKey)); term != 100 {
			t.Fatalf("killed at write %d of %d: the vote of term 100 is forgotten, term %d is there", i, len(killed), term)
		}
	}
}

// raft may store two terms at the same time, the later one first.
func TestTermsDoNotGoBack(t *testing.T) {
	path := tempPath(t)
	s := open(t, path)
	g := s.Group(1)
	check(t, g.SetUint64([]byte(termKey), 7))
	check(t, g.SetUint64([]byte(termKey), 6))
	// as if both were in one commit
	check(t, s.file.commit([]change{{1, termKey, binary.BigEndian.AppendUint64(nil, 5)}}, s.all))
	for range 2 {
		if term, err := s.Group(1).GetUint64([]byte(termKey)); term != 7 || err != nil {
			t.Errorf("term %d, %v", term, err)
		}
		check(t, s.Close())
		s = open(t, path)
	}
}

// A flipped bit, wherever it is, changes nothing, neither at once nor after the store has gone on writing.
func TestEveryFlip(t *testing.T) {
	m := memFS(t)
	s := openOn(t, m)
	for round := range uint64(3) {
		for id := range transport.GroupID(3) {
			check(t, s.Put(id, "replica", fmt.Append(nil, "1-abc-", id)))
			check(t, vote(s, id, round))
		}
	}
	check(t, s.Delete(2))
	want := readable(s)
	check(t, s.Close())
	good := readFile(t, m)
	for at := range good {
		other := memFS(t)
		f, err := other.Create(memPath)
		check(t, err)
		good[at] ^= 1 << (at % 8)
		_, err = f.WriteAt(good, 0)
		good[at] ^= 1 << (at % 8)
		check(t, errors.Join(err, f.Close()))
		s, err := OpenWith(Options{FS: other, Path: memPath, fileSize: 4 << 10})
		if err != nil {
			t.Fatalf("byte %d of %d: %v", at, len(good), err)
		}
		if got := readable(s); !maps.Equal(got, want) {
			t.Fatalf("byte %d of %d: %v, not %v", at, len(good), got, want)
		}
		check(t, s.Put(9, "m", []byte("x")))
		check(t, s.Close())
		s = openOn(t, other)
		if got := readable(s); len(got) != len(want)+1 {
			t.Fatalf("byte %d of %d: %v after one more value, before %v", at, len(good), got, want)
		}
		check(t, s.Close())
	}
}

// Damage of both copies of a commit with others behind it is noticed: a vote in it would be forgotten.
func TestDamage(t *testing.T) {
	m := memFS(t)
	s := openOn(t, m)
	check(t, vote(s, 1, 1))
	from := s.file.end
	check(t, vote(s, 1, 2))
	to := s.file.end
	check(t, vote(s, 1, 3))
	check(t, s.Close())
	good := readFile(t, m)
	for name, damage := range map[string]func([]byte){
		"zeros in between": func(b []byte) { clear(b[from:to]) },
		"all ones":         func(b []byte) { copy(b, bytes.Repeat([]byte{0xff}, len(b))) },
		"nothing":          func(b []byte) { clear(b) },
	} {
		b := append([]byte{}, good...)
		damage(b)
		if _, _, _, err := replay(b); !errors.Is(err, ErrDamaged) {
			t.Errorf("%s: %v", name, err)
		}
	}
	newer := append([]byte{}, good...)
	for off := 0; off+headerSize <= len(newer); off += alignment {
		if string(newer[off:off+len(magic)]) == magic {
			newer[off+len(magic)]++
		}
	}
	if _, _, _, err := replay(newer); !errors.Is(err, ErrNewerFormat) {
		t.Errorf("a newer version: %v", err)
	}
}

// A write that fails for lack of space, in whatever part, leaves nothing that could pass for a later commit.
func TestNoSpaceInTheMiddle(t *testing.T) {
	for short := range 400 {
		m := memFS(t)
		faults := vfs.NewFaulty(m)
		s := openOn(t, faults)
		s.pause = func(int) time.Duration { return 0 }
		check(t, vote(s, 1, 1))
		faults.Add(vfs.Rule{Op: vfs.OpWrite, Err: vfs.ErrNoSpace, Short: short})
		if err := s.Put(2, "long", make([]byte, 150)); !errors.Is(err, ErrNoSpace) {
			t.Fatalf("a write without space: %v", err)
		}
		faults.Clear()
		check(t, vote(s, 1, 2))
		check(t, vote(s, 1, 3))
		want := readable(s)
		check(t, s.Close())
		if got := readable(openOn(t, m)); !maps.Equal(got, want) {
			t.Fatalf("after %d bytes of a failed write: %v, not %v", short, got, want)
		}
	}
}

func FuzzReplay(f *testing.F) {
	first := frame(1, []change{{1, "a", []byte("b")}, {group: 2}})
	f.Add(first)
	f.Add(append(first, frame(2, []change{{3, "c", []byte("d")}})...))
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, data := range [][]byte{b, withValidChecksums(b)} {
			_, last, _, err := replay(data)
			if err == nil && last == 0 {
				t.Error("a journal without a commit is accepted")
			}
			if err != nil && !errors.Is(err, ErrDamaged) && !errors.Is(err, ErrNewerFormat) {
				t.Errorf("unclassified error %v", err)
			}
		}
	})
}

// withValidChecksums returns a copy in which a mutated frame reaches the decoder.
func withValidChecksums(data []byte) []byte {
	data = bytes.Clone(data)
	for off := 0; off+headerSize <= len(data); off += alignment {
		b := data[off:]
		if end := headerSize + int64(binary.LittleEndian.Uint32(b[12:])); end <= int64(len(b)) {
			binary.LittleEndian.PutUint32(b[8:], crc32.Checksum(b[12:end], castagnoli))
		}
	}
	return data
}

// pieces is a file system that notes the longest write to a new file.
type pieces struct {
	vfs.FS
	longest int
}

type pieceFile struct {
	vfs.File
	fs *pieces
}

func (p *pieces) Create(name string) (vfs.File, error) {
	f, err := p.FS.Create(name)
	return &pieceFile{f, p}, err
}

func (f *pieceFile) WriteAt(b []byte, off int64) (int, error) {
	f.fs.longest = max(f.fs.longest, len(b))
	return f.File.WriteAt(b, off)
}

func (f *pieceFile) WriteVecAt(bufs [][]byte, off int64) (int64, error) {
	n := int64(0)
	for _, b := range bufs {
		n += int64(len(b))
	}
	f.fs.longest = max(f.fs.longest, int(n))
	return f.File.WriteVecAt(bufs, off)
}

// TestNewFileIsWrittenInPieces: what was written at once is written to the disk at once, with each vote.
func TestNewFileIsWrittenInPieces(t *testing.T) {
	fs := &pieces{FS: vfs.OS()}
	s, err := OpenWith(Options{Path: tempPath(t), FS: fs})
	check(t, err)
	check(t, s.Group(1).SetUint64([]byte(termKey), 1))
	check(t, s.Close())
	if fs.longest == 0 || fs.longest > fillStep {
		t.Errorf("%d bytes were written at once", fs.longest)
	}
}
