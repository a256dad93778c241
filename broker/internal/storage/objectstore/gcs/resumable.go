package gcs

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
)

const (
	// statusIncomplete is Google's response to a chunk that does not complete the object.
	statusIncomplete = http.StatusPermanentRedirect
	// chunkBytes must be a multiple of 256 KiB.
	chunkBytes    = remote.PartBytes
	cancelTimeout = 2 * time.Second
)

// session is a resumable upload. The object appears with the last chunk. Sessions cannot be listed, and expire
// after a week, so Store does not implement objectstore.Aborter.
type session struct {
	path   string
	query  url.Values
	size   int64
	offset int64  // where the next chunk begins
	crc    uint32 // of the bytes before offset
}

// putChunks stores an object that is larger than one chunk. It holds one chunk in memory at a time.
func (s *Store) putChunks(ctx context.Context, w *write, body io.Reader, size int64) error {
	u, err := s.beginSession(ctx, w, size)
	if err != nil {
		return err
	}
	for u.offset < size {
		err := s.buffers.WithPart(ctx, body, min(size-u.offset, chunkBytes), func(data []byte) error {
			return s.putChunk(ctx, w, u, data)
		})
		if err != nil {
			s.cancelSession(ctx, u)
			return err
		}
	}
	return nil
}

func (s *Store) beginSession(ctx context.Context, w *write, size int64) (*session, error) {
	r, metadata := s.uploadRequest(w, "resumable", "")
	u := &session{path: r.path, size: size}
	r.header = http.Header{"Content-Type": {"application/json"}, "X-Upload-Content-Length": {fmt.Sprint(size)}}
	r.body = [][]byte{metadata}
	r.receive = func(resp *http.Response) error {
		discard(resp)
		// Only the query is used, so that the chunks go to the configured endpoint even if it is a proxy.
		location, err := url.Parse(resp.Header.Get("Location"))
		if err != nil || !location.Query().Has("upload_id") {
			return errors.New("the response does not name an upload session")
		}
		u.query = location.Query()
		return nil
	}
	return u, s.do(ctx, r)
}

func (s *Store) cancelSession(ctx context.Context, u *session) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelTimeout)
	defer cancel()
	_ = s.do(ctx, &request{method: http.MethodDelete, path: u.path, query: u.query}) // success has status 499
}

// putChunk sends the next chunk until the server has all of it. Repeating a chunk is safe, because the server ignores
// bytes that it already has.
func (s *Store) putChunk(ctx context.Context, w *write, u *session, data []byte) error {
	u.crc = crc32.Update(u.crc, castagnoli, data)
	end := u.offset + int64(len(data))
	last := end == u.size
	for {
		var persisted int64
		complete := false
		r := &request{method: http.MethodPut, path: u.path, query: u.query, body: [][]byte{data},
			header: http.Header{"Content-Range": {fmt.Sprintf("bytes %d-%d/%d", u.offset, end-1, u.size)}}}
		r.receive = func(resp *http.Response) error {
			discard(resp)
			complete, persisted = resp.StatusCode != statusIncomplete, persistedBytes(resp.Header)
			return nil
		}
		if last {
			r.header.Set("X-Goog-Hash", "crc32c="+encodeCRC(u.crc))
		}
		err := s.do(ctx, r)
		if last && r.unanswered {
			w.unanswered = true
		}
		switch {
		case err != nil:
			return err
		case complete && !last:
			return fmt.Errorf("the server ended the upload after %d of %d bytes", end, u.size)
		case complete || persisted == end && !last:
			u.offset = end
			return nil
		case persisted <= u.offset || persisted >= end:
			return fmt.Errorf("the server has %d bytes after the chunk from %d to %d", persisted, u.offset, end)
		}
		data, u.offset = data[persisted-u.offset:], persisted
	}
}

// persistedBytes returns how much of an incomplete upload the server has. The header is absent if it has nothing.
func persistedBytes(header http.Header) int64 {
	var last int64
	if _, err := fmt.Sscanf(header.Get("Range"), "bytes=0-%d", &last); err != nil {
		return 0
	}
	return last + 1
}
