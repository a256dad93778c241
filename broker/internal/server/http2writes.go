package server

import "net/http"

// copiedChunk is the default size of an HTTP/2 frame.
const copiedChunk = 16 << 10

// CopyingWrites returns a ResponseWriter that gives HTTP/2 only small copies of a response, if the server is limited.
// net/http keeps the buffer of an interrupted write after its connection has closed, so evicting the client would not
// free the response.
func CopyingWrites(w http.ResponseWriter, r *http.Request) http.ResponseWriter {
	if r.ProtoMajor < 2 || limitedConn(r) == nil {
		return w
	}
	return copyingWriter{w}
}

type copyingWriter struct{ http.ResponseWriter }

func (w copyingWriter) Write(b []byte) (written int, err error) {
	chunk := make([]byte, min(len(b), copiedChunk))
	for written < len(b) && err == nil {
		n := copy(chunk, b[written:])
		n, err = w.ResponseWriter.Write(chunk[:n])
		written += n
	}
	return written, err
}
