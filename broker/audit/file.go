package audit

import (
	"fmt"
	"os"
	"time"
)

// file appends lines to a file of bounded size. It belongs to one goroutine.
//
// Rotation libraries put a timestamp into the old file's name. Log shippers rely on the documented name, path + ".1".
type file struct {
	path   string
	max    int64
	f      *os.File
	size   int64
	torn   bool // the last line was not written to its end
	warned time.Time
}

func openFile(path string, maxBytes int64) (*file, error) {
	f := &file{path: path, max: maxBytes}
	if err := f.open(); err != nil {
		return nil, fmt.Errorf("the audit log: %w", err)
	}
	return f, nil
}

func (f *file) open() error {
	opened, err := os.OpenFile(f.path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	info, err := opened.Stat()
	if err != nil {
		_ = opened.Close()
		return err
	}
	f.f, f.size = opened, info.Size()
	return nil
}

// write appends a line. What fails is tried again with the next one.
func (f *file) write(line []byte) error {
	if f.f != nil && f.size > 0 && f.size+int64(len(line)) > f.max {
		f.close()
		if err := os.Rename(f.path, f.path+".1"); err != nil {
			return err
		}
	}
	if f.f == nil {
		if err := f.open(); err != nil {
			return err
		}
	}
	if f.torn {
		line = append([]byte{'\n'}, line...)
	}
	n, err := f.f.Write(line)
	f.size += int64(n)
	f.torn = n > 0 && n < len(line) || n == 0 && f.torn
	return err
}

func (f *file) close() {
	if f.f != nil {
		_ = f.f.Close()
		f.f = nil
	}
}

// warn says whether it is time to tell of a failure again.
func (f *file) warn() bool {
	if time.Since(f.warned) < time.Minute {
		return false
	}
	f.warned = time.Now()
	return true
}
