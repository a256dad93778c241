package stable

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"path/filepath"

	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// The file is a sequence of commits. Each is a frame, and each frame is there twice, one copy behind the other in the
// same write:
//
//	0   magic "flvotes" and the version, 1
//	8   u32  CRC-32C of all that follows, without the padding
//	12  u32  length of the changes in bytes
//	16  u64  sequence number: 1 for the first commit in the file
//	24  the changes, then zeros to a multiple of 8
//
// and a change is
//
//	u64  group
//	u16  length of the key; 0: all that the group has is removed, and nothing else follows
//	u32  length of the value
//	the key, the value
//
// All numbers are little-endian. The first commit holds everything that was stored when the file was made. Behind the
// last one are zeros, which were written and synced with the file: writing over them later needs no space and no change
// of the file system's own records, so a sync of it takes half the time.
//
// The second copy is for damage. A commit that was under way in a crash may be there, or not, or in part, and nobody
// was told of it. So a last commit that cannot be read is taken for one of those. If it had only one copy, a flipped
// bit would undo a vote.
const (
	magic      = "flvotes"
	version    = 1
	headerSize = 24
	alignment  = 8
	// leastFileSize is what a file has room for, at least. It is written anew when it is full, so a larger one is
	// written more rarely.
	leastFileSize = 1 << 20
	// fillStep is how much of the room in a new file is written at a time. Linux keeps in one piece in memory what was
	// written at once, and a sync writes the whole piece to the disk if any byte of it has changed: a megabyte for each
	// vote, if the room was written at once.
	fillStep = 4 << 10
	// roomFactor is how many times the size of what is stored a file has room for, at least.
	roomFactor = 4
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// change sets one value of a group or, with an empty key, removes all that the group has.
type change struct {
	group transport.GroupID
	key   string
	value []byte
}

// journal is the file. Its methods belong to one goroutine.
type journal struct {
	fs    vfs.FS
	path  string
	least int64    // size of a new file
	f     vfs.File // nil: the next commit makes a new file
	size  int64    // of the file
	end   int64    // where the next commit goes
	seq   uint64   // of the last commit
}

// load reads what was committed, and goes on in that file. ok is false if there is none. Errors: ErrDamaged,
// ErrNewerFormat, or the file system's.
func (j *journal) load() (all []change, ok bool, err error) {
	f, err := j.fs.OpenFile(j.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	data, err := readAll(f)
	if err == nil {
		all, j.seq, j.end, err = replay(data)
	}
	if err == nil {
		err = j.settle(f, data[:j.end])
	}
	if err != nil {
		return nil, false, errors.Join(err, f.Close())
	}
	if len(bytes.Trim(data[j.end:], "\x00")) > 0 {
		return all, true, f.Close() // a torn write: nothing goes behind it, the next commit makes a new file
	}
	j.f, j.size = f, int64(len(data))
	return all, true, nil
}

// settle makes what was read durable. The process before this one may have been killed between a write and its sync, or
// between the renaming of a new file and the sync of the directory, or a sync may have failed: then the page cache has
// what the disk has not, and takes it for clean. A vote must not be relied on and then be gone after a power failure.
// The same bytes are written again, so a crash leaves them as they are. It needs no space.
func (j *journal) settle(f vfs.File, data []byte) error {
	if _, err := f.WriteAt(data, 0); err != nil && !errors.Is(err, vfs.ErrNoSpace) {
		return err
	}
	if err := f.Datasync(); err != nil {
		return err
	}
	return j.fs.SyncDir(filepath.Dir(j.path))
}

func readAll(f vfs.File) ([]byte, error) {
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	data := make([]byte, size)
	if _, err := f.ReadAt(data, 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return data, nil
}

// replay finds the commits in a file, the number of the last one and where it ends. It looks everywhere: what lies
// between them is a damaged copy, and what lies behind the last one is zeros or a torn write.
func replay(data []byte) (all []change, last uint64, end int64, err error) {
	newer := false // a copy seems to be of another version; that may be a flipped bit
	for off := 0; off+headerSize <= len(data); {
		seq, payload, err := parse(data[off:])
		if err != nil {
			newer = newer || errors.Is(err, ErrNewerFormat)
			off += alignment
			continue
		}
		switch {
		case seq > last+1:
			return nil, 0, 0, fmt.Errorf("%w: commit %d is followed by commit %d", ErrDamaged, last, seq)
		case seq == last+1:
			changes, err := decode(payload)
			if err != nil {
				return nil, 0, 0, err
			}
			all, last = append(all, changes...), seq
		default: // the second copy, or what a write without enough space has left behind a later one
		}
		off += frameSize(len(payload))
		end = int64(off)
	}
	if last == 0 && newer {
		return nil, 0, 0, fmt.Errorf("%w: this release knows version %d", ErrNewerFormat, version)
	}
	if last == 0 {
		return nil, 0, 0, fmt.Errorf("%w: there is no commit in it", ErrDamaged)
	}
	return all, last, end, nil
}

var errNoFrame = errors.New("no frame")

// parse reads the frame at the beginning of b.
func parse(b []byte) (seq uint64, payload []byte, err error) {
	if string(b[:len(magic)]) != magic {
		return 0, nil, errNoFrame
	}
	if b[len(magic)] != version {
		return 0, nil, ErrNewerFormat
	}
	n := int64(binary.LittleEndian.Uint32(b[12:]))
	if headerSize+n > int64(len(b)) ||
		binary.LittleEndian.Uint32(b[8:]) != crc32.Checksum(b[12:headerSize+n], castagnoli) {
		return 0, nil, errNoFrame
	}
	return binary.LittleEndian.Uint64(b[16:]), b[headerSize : headerSize+n], nil
}

func frameSize(payload int) int {
	return (headerSize + payload + alignment - 1) / alignment * alignment
}

// frame encodes a commit, both copies.
func frame(seq uint64, changes []change) []byte {
	b := append([]byte(magic), version)
	b = append(b, make([]byte, headerSize-len(b))...)
	for _, c := range changes {
		b = binary.LittleEndian.AppendUint64(b, uint64(c.group))
		b = binary.LittleEndian.AppendUint16(b, uint16(len(c.key)))
		b = binary.LittleEndian.AppendUint32(b, uint32(len(c.value)))
		b = append(append(b, c.key...), c.value...)
	}
	binary.LittleEndian.PutUint32(b[12:], uint32(len(b)-headerSize))
	binary.LittleEndian.PutUint64(b[16:], seq)
	binary.LittleEndian.PutUint32(b[8:], crc32.Checksum(b[12:], castagnoli))
	b = append(b, make([]byte, frameSize(len(b)-headerSize)-len(b))...)
	return append(b, b...)
}

// decode reads the changes of a commit whose CRC is right.
func decode(b []byte) ([]change, error) {
	const fixed = 14
	var out []change
	for len(b) > 0 {
		if len(b) < fixed {
			return nil, fmt.Errorf("%w: a change is truncated", ErrDamaged)
		}
		key, value := int64(binary.LittleEndian.Uint16(b[8:])), int64(binary.LittleEndian.Uint32(b[10:]))
		if fixed+key+value > int64(len(b)) {
			return nil, fmt.Errorf("%w: a change is truncated", ErrDamaged)
		}
		c := change{group: transport.GroupID(binary.LittleEndian.Uint64(b)), key: string(b[fixed : fixed+key])}
		c.value = append([]byte{}, b[fixed+key:fixed+key+value]...)
		out, b = append(out, c), b[fixed+key+value:]
	}
	return out, nil
}

// commit makes changes durable before it returns. all returns what is stored without them, for a file that has no room
// for more. With ErrNoSpace the commit may be tried again; a crash before that may leave it or not. Any other error is
// final.
func (j *journal) commit(changes []change, all func() []change) error {
	b := frame(j.seq+1, changes)
	if j.f == nil || j.end+int64(len(b)) > j.size {
		if err := j.rewrite(all(), int64(len(b))); err != nil {
			return err
		}
		b = frame(j.seq+1, changes)
	}
	if _, err := j.f.WriteAt(b, j.end); err != nil {
		return spaceError(err)
	}
	if err := j.f.Datasync(); err != nil {
		return fmt.Errorf("syncing: %w", err)
	}
	j.seq++
	j.end += int64(len(b))
	return nil
}

// rewrite makes a new file that begins with everything that is stored, with room for more and for a commit of the given
// size. It is complete and durable under another name before it takes the place of the old one: a crash leaves the one
// or the other.
func (j *journal) rewrite(all []change, room int64) error {
	b := frame(1, all)
	size := max(j.least, roomFactor*int64(len(b)), int64(len(b))+room)
	next := j.path + ".new"
	f, err := j.fs.Create(next)
	if err != nil {
		return spaceError(err)
	}
	_, err = f.WriteAt(b, 0)
	zeros := make([]byte, fillStep)
	for pos := int64(len(b)); pos < size && err == nil; pos += fillStep {
		_, err = f.WriteAt(zeros[:min(fillStep, size-pos)], pos)
	}
	if err != nil {
		return errors.Join(spaceError(err), f.Close(), j.fs.Remove(next))
	}
	if err := f.Sync(); err != nil {
		return errors.Join(fmt.Errorf("syncing a new file: %w", err), f.Close())
	}
	if err := j.fs.Rename(next, j.path); err != nil {
		return errors.Join(spaceError(err), f.Close())
	}
	// A file that the directory forgets in a crash would take every vote since then with it.
	if err := j.fs.SyncDir(filepath.Dir(j.path)); err != nil {
		return errors.Join(fmt.Errorf("syncing the directory: %w", err), f.Close())
	}
	err = j.close()
	j.f, j.size, j.end, j.seq = f, size, int64(len(b)), 1
	return err
}

func (j *journal) close() error {
	if j.f == nil {
		return nil
	}
	f := j.f
	j.f = nil
	return f.Close()
}

// spaceError marks a write that failed for lack of space with ErrNoSpace. The same error out of a sync is another
// thing: the page cache cannot be trusted after it.
func spaceError(err error) error {
	if errors.Is(err, vfs.ErrNoSpace) {
		return fmt.Errorf("%w: %w", ErrNoSpace, err)
	}
	return err
}
