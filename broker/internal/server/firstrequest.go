package server

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/flotilla-log/flotilla/proto/tlsio"
)

const (
	// firstRequestTimeout is how long a client may take to send its first request. HTTP clients send it at once. Some
	// gRPC clients wait for the server's SETTINGS frame.
	firstRequestTimeout = time.Second
	// firstRequestBytes bounds what is read to find the headers of that request.
	firstRequestBytes = 64 << 10
)

// wantsHTTP reports whether an HTTP/2 client, whose preface is in c.unread, is no gRPC client. One that offers only h2
// speaks gRPC. curl and gRPC proxies both offer HTTP/1.1 too, so their first request decides.
func (c *prefacedConn) wantsHTTP() bool {
	if !slices.Contains(tlsio.OfferedProtocols(c.Conn.Conn), "http/1.1") {
		return false
	}
	read := bytes.NewBuffer(c.unread)
	_ = c.SetReadDeadline(time.Now().Add(firstRequestTimeout)) // the server notices a broken connection
	contentType, found := firstContentType(io.TeeReader(c.Conn, read))
	_ = c.SetReadDeadline(time.Time{})
	c.unread = read.Bytes()
	return found && !strings.HasPrefix(contentType, "application/grpc")
}

// firstContentType reads HTTP/2 frames up to the headers of the first request.
func firstContentType(r io.Reader) (contentType string, found bool) {
	const initialTableBytes, initialFrameBytes = 4 << 10, 16 << 10 // RFC 9113, section 6.5.2
	frames := http2.NewFramer(io.Discard, io.LimitReader(r, firstRequestBytes))
	frames.ReadMetaHeaders, frames.MaxHeaderListSize = hpack.NewDecoder(initialTableBytes, nil), firstRequestBytes
	frames.SetMaxReadFrameSize(initialFrameBytes)
	for {
		frame, err := frames.ReadFrame()
		if err != nil {
			return "", false
		}
		if headers, ok := frame.(*http2.MetaHeadersFrame); ok {
			for _, field := range headers.RegularFields() {
				if field.Name == "content-type" {
					contentType = field.Value
				}
			}
			return contentType, true
		}
	}
}
