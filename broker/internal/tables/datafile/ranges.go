package datafile

import (
	"context"
	"fmt"
	"io"

	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
)

// maxRangeBytes limits a decoded footer, a row group of an input, and the pages that are read together.
const maxRangeBytes = 256 << 20

// rangeReader reads a file of the table through a window, so that many small reads take one request.
type rangeReader struct {
	ctx   context.Context
	files format.Files
	file  format.DataFile

	start  int64
	window []byte
}

// load moves the window to a range, unless it covers the range already.
func (r *rangeReader) load(start, length int64) error {
	inFile := start >= 0 && length >= 0 && length <= r.file.Bytes-start
	if !inFile || length > maxRangeBytes {
		return fmt.Errorf("cannot read %d bytes at %d of %d", length, start, r.file.Bytes)
	}
	if r.covers(start, length) {
		return nil
	}
	r.window = nil
	body, err := r.files.Open(r.ctx, r.file.URI, start, length)
	if err != nil {
		return err
	}
	defer body.Close()
	window := make([]byte, length)
	if _, err := io.ReadFull(body, window); err != nil {
		return fmt.Errorf("read %d bytes at %d: %w", length, start, err)
	}
	r.start, r.window = start, window
	return nil
}

func (r *rangeReader) covers(start, length int64) bool {
	return start >= r.start && start+length <= r.start+int64(len(r.window))
}

func (r *rangeReader) ReadAt(p []byte, offset int64) (int, error) {
	if err := r.load(offset, int64(len(p))); err != nil {
		return 0, err
	}
	return copy(p, r.window[offset-r.start:]), nil
}
