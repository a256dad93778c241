package server

import (
	"errors"
	"io"
	"net"
	"net/http"
	"time"
)

// discardBytesMin is the size up to which a request body fits into the buffers of the sockets.
const discardBytesMin = 64 << 10

// DiscardingBodies reads what a handler has left of a request body. Many clients write the whole body before they
// read, and would get a reset in place of the reason for a refusal. The limits are those of a lingering close, and
// bytes can raise the one on size. HandleHTTP applies it to every handler.
func (s *Server) DiscardingBodies(next http.Handler, bytes int64) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body := r.Body // the handler may replace it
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
			_ = control.Flush() // on a broken connection the read fails too
		}
		conn, _ := ConnOf(r).(net.Conn)
		for began := time.Now(); left >= 0 && s.Stopping.Err() == nil; left -= discardBytesMin {
			_ = control.SetReadDeadline(lingerServing.deadline(began))
			_, err := io.CopyN(io.Discard, body, discardBytesMin)
			if errors.Is(err, http.ErrBodyReadAfterClose) && conn != nil && r.Header.Get("Expect") != "" {
				// Package http gives up the body and the connection if a response precedes 100 Continue.
				_, err = io.CopyN(io.Discard, conn, discardBytesMin)
			}
			if err != nil {
				return
			}
		}
	})
}

// needsDiscarding is false for HTTP/2, which resets only the stream, and for a body that is small or above the limit.
func needsDiscarding(r *http.Request, limit int64) bool {
	size := r.ContentLength
	return r.ProtoMajor == 1 && (size < 0 || size > discardBytesMin && size <= limit)
}

// mayNeverEnd is true for a body of unknown length, and for one that the client sends only after 100 Continue.
func mayNeverEnd(r *http.Request) bool { return r.ContentLength < 0 || r.Header.Get("Expect") != "" }
