package server

import (
	"errors"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

// discardBytesMin is the size up to which a request body fits into the buffers of the sockets.
const discardBytesMin = 64 << 10

// keepAliveBytesMax is how much of a body of unknown length is discarded before the response, to keep the connection.
const keepAliveBytesMax = 256 << 10

// DiscardingBodies reads what a handler has left of a request body. Many clients write the whole body before they
// read, and would get a reset in place of the reason for a refusal. The limits are those of a lingering close, and
// bytes can raise the one on size. HandleHTTP applies it to every handler.
func (s *Server) DiscardingBodies(next http.Handler, bytes int64) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body := r.Body // the handler may replace it
		expected := watchExpected(r)
		next.ServeHTTP(w, r)
		left := max(bytes, lingerLimit(ConnOf(r)))
		if !needsDiscarding(r, left) {
			return
		}
		control := http.NewResponseController(w)
		if mayNeverEnd(r) {
			// The client must not have to wait for the response. One without a length ends only when this function does.
			if w.Header().Get("Content-Length") == "" {
				return
			}
			if expected == nil && keepsAlive(w, r) {
				more := discardBeginning(w, body)
				if !more {
					return
				}
			}
			_ = control.Flush() // on a broken connection the read fails too
		}
		if conn, ok := ConnOf(r).(net.Conn); ok && expected != nil && !expected.asked.Load() {
			// The response has preceded 100 Continue, so package http has given up the body and the connection.
			body = conn
		}
		for began := time.Now(); left >= 0 && s.Stopping.Err() == nil; left -= discardBytesMin {
			_ = control.SetReadDeadline(lingerServing.deadline(began))
			if _, err := io.CopyN(io.Discard, body, discardBytesMin); err != nil {
				return
			}
		}
	})
}

func keepsAlive(w http.ResponseWriter, r *http.Request) bool {
	return !r.Close && w.Header().Get("Connection") != "close"
}

// discardBeginning discards up to keepAliveBytesMax. If the body has more, the response will end the connection. A
// flush would do the same, but would close the body, so that the rest could not be discarded.
func discardBeginning(w http.ResponseWriter, body io.ReadCloser) (more bool) {
	_, err := io.Copy(io.Discard, http.MaxBytesReader(w, body, keepAliveBytesMax))
	_, more = errors.AsType[*http.MaxBytesError](err)
	return more
}

// expectedBody is a request body that the server asks for with 100 Continue, at the first read.
type expectedBody struct {
	io.ReadCloser
	asked atomic.Bool
}

func (b *expectedBody) Read(p []byte) (int, error) {
	b.asked.Store(true)
	return b.ReadCloser.Read(p)
}

// watchExpected wraps the body of an HTTP/1.1 request with Expect. For any other request it returns nil.
func watchExpected(r *http.Request) *expectedBody {
	if r.ProtoMajor != 1 || r.ProtoMinor == 0 || r.Header.Get("Expect") == "" {
		return nil
	}
	b := &expectedBody{ReadCloser: r.Body}
	r.Body = b
	return b
}

// needsDiscarding is false for HTTP/2, which resets only the stream, and for a body that is small or above the limit.
func needsDiscarding(r *http.Request, limit int64) bool {
	size := r.ContentLength
	return r.ProtoMajor == 1 && (size < 0 || size > discardBytesMin && size <= limit)
}

// mayNeverEnd is true for a body of unknown length, and for one that the client sends only after 100 Continue.
func mayNeverEnd(r *http.Request) bool { return r.ContentLength < 0 || r.Header.Get("Expect") != "" }
