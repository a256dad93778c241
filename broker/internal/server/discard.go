package server

import (
	"io"
	"net/http"
	"time"
)

// discardBytesMin is the size up to which a request body fits into the buffers of the sockets.
const discardBytesMin = 64 << 10

// discardingBodies reads what a handler has left of a request body, within the limits of a lingering close. Many
// clients write the whole body before they read, and would get a reset in place of the reason for a refusal.
func (s *Server) discardingBodies(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body := r.Body // the handler may replace it
		next.ServeHTTP(w, r)
		if !needsDiscarding(r) {
			return
		}
		control := http.NewResponseController(w)
		for began := time.Now(); s.Stopping.Err() == nil; {
			_ = control.SetReadDeadline(lingerServing.deadline(began))
			if _, err := io.CopyN(io.Discard, body, discardBytesMin); err != nil {
				return
			}
		}
	})
}

// needsDiscarding is false for HTTP/2, which resets only the stream, and for a client that waits for 100 Continue.
func needsDiscarding(r *http.Request) bool {
	if r.ProtoMajor != 1 || r.ContentLength <= discardBytesMin || r.Header.Get("Expect") != "" {
		return false
	}
	if c, ok := ConnOf(r).(*Conn); ok && c.known.Load() {
		return r.ContentLength <= lingerBytes
	}
	return r.ContentLength <= lingerBytesUnauthenticated
}
