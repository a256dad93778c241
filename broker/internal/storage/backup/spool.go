package backup

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"

	"github.com/flotilla-log/flotilla/proto/record/crc"
)

const (
	// spoolMemoryBytes is how much a spool keeps in memory. A spool that never has more creates no file.
	spoolMemoryBytes = 1 << 20
	// sectionReadBytes is how much of a list of extents is read at once.
	sectionReadBytes = 32 << 10
)

var errSpoolCorrupt = errors.New("a temporary list of the backup is corrupt")

// spool is a temporary file that only grows. The file is unlinked when it is created, so a crash leaves nothing.
type spool struct {
	dir string
	// copying is held while partitionLog.moveTo writes sections, and is taken before mu.
	copying sync.Mutex

	mu      sync.Mutex
	file    *os.File
	flushed int64  // the size of file
	tail    []byte // what follows
}

func (s *spool) size() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.flushed + int64(len(s.tail))
}

func (s *spool) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.tail)+len(p) > spoolMemoryBytes {
		if err := s.flush(); err != nil {
			return 0, fmt.Errorf("writing a temporary file: %w", err)
		}
	}
	s.tail = append(s.tail, p...)
	return len(p), nil
}

func (s *spool) flush() error {
	if s.file == nil {
		file, err := os.CreateTemp(s.dir, ".backup-*")
		if err != nil {
			return err
		}
		s.file = file
		_ = os.Remove(file.Name()) // where an open file cannot be removed, close does it
	}
	if _, err := s.file.WriteAt(s.tail, s.flushed); err != nil {
		return err
	}
	s.flushed += int64(len(s.tail))
	s.tail = s.tail[:0]
	return nil
}

// read fills p with the bytes at a position.
func (s *spool) read(p []byte, pos int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if pos < 0 || int64(len(p)) > s.flushed+int64(len(s.tail))-pos {
		return fmt.Errorf("%w: it lacks %d bytes at %d", errSpoolCorrupt, len(p), pos)
	}
	inFile := min(int64(len(p)), max(s.flushed-pos, 0))
	if inFile > 0 {
		if _, err := s.file.ReadAt(p[:inFile], pos); err != nil {
			return fmt.Errorf("reading a temporary file: %s", err.Error()) // io.EOF must not pass for the end of a list
		}
	}
	copy(p[inFile:], s.tail[max(pos-s.flushed, 0):])
	return nil
}

func (s *spool) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.file != nil {
		_ = s.file.Close()
		_ = os.Remove(s.file.Name())
	}
	s.file, s.flushed, s.tail = nil, 0, nil
}

// begin returns an empty section at the end. Nothing else may write to the spool until that section is complete.
func (s *spool) begin() section { return section{Offset: s.size(), spool: s} }

// section is a part of a spool. Its CRC goes with it from broker to broker. The zero value is empty.
type section struct {
	Offset, Bytes int64
	CRC           uint32

	spool *spool
}

func (s *section) Write(p []byte) (int, error) {
	n, err := s.spool.Write(p)
	s.Bytes += int64(n)
	s.CRC = crc.Update(s.CRC, p[:n])
	return n, err
}

// open returns a reader that withholds the last bytes if the CRC does not match.
func (s *section) open() io.Reader { return &sectionReader{of: *s} }

type sectionReader struct {
	of   section
	done int64
	sum  uint32
}

func (r *sectionReader) Read(p []byte) (int, error) {
	if r.done >= r.of.Bytes {
		return 0, io.EOF
	}
	p = p[:min(int64(len(p)), r.of.Bytes-r.done)]
	if err := r.of.spool.read(p, r.of.Offset+r.done); err != nil {
		return 0, err
	}
	done, sum := r.done+int64(len(p)), crc.Update(r.sum, p)
	if done == r.of.Bytes && sum != r.of.CRC {
		return 0, fmt.Errorf("%w: the CRC does not match", errSpoolCorrupt)
	}
	r.done, r.sum = done, sum
	return len(p), nil
}

// add appends an extent as a line of JSON.
func (s *section) add(x extent) error { return json.NewEncoder(s).Encode(x) }

// each visits the extents that were added. The CRC is checked at the end, so an error voids the earlier visits.
func (s *section) each(visit func(extent) error) error {
	if s.Bytes <= 0 {
		return nil
	}
	lines := json.NewDecoder(bufio.NewReaderSize(s.open(), int(min(s.Bytes, sectionReadBytes))))
	for {
		var x extent
		err := lines.Decode(&x)
		if err == io.EOF {
			return nil
		}
		if err == nil {
			err = visit(x)
		}
		if err != nil {
			return err
		}
	}
}
