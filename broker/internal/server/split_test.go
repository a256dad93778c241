package server

import (
	"strings"
	"testing"
	"testing/iotest"
)

// FuzzPreface: the result does not depend on how the bytes arrive, and at most one frame is read.
func FuzzPreface(f *testing.F) {
	const http2 = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + "\x00\x00\x06\x04\x00\x00\x00\x00\x00" + "\x00\x06\x00\x00\x40\x00"
	if is, limit, err := readPreface(strings.NewReader(http2)); !is || limit != 16<<10 || err != nil {
		f.Errorf("got %t, %d, %v", is, limit, err)
	}
	f.Add(http2)
	f.Add(http2[:35])
	f.Add("PUT / HTTP/1.1\r\n")
	f.Fuzz(func(t *testing.T, sent string) {
		r := strings.NewReader(sent)
		is, limit, _ := readPreface(r)
		_, slowly, _ := readPreface(iotest.OneByteReader(strings.NewReader(sent)))
		if read := len(sent) - r.Len(); is != strings.HasPrefix(sent, "PRI ") || limit != slowly || read > 17<<10 {
			t.Errorf("HTTP/2: %t, limits %d and %d, %d bytes read", is, limit, slowly, read)
		}
	})
}

// FuzzFirstRequest: the result does not depend on how the bytes arrive, and reading is bounded.
func FuzzFirstRequest(f *testing.F) {
	const headers = "\x00\x00\x12\x01\x04\x00\x00\x00\x01" + "\x5f\x10application/grpc"
	const windowUpdate = "\x00\x00\x04\x08\x00\x00\x00\x00\x00" + "\x00\x00\x00\x01"
	if got, found := firstContentType(strings.NewReader(windowUpdate + headers)); got != "application/grpc" || !found {
		f.Errorf("got %q, %t", got, found)
	}
	f.Add(windowUpdate + headers)
	f.Add(strings.Repeat(windowUpdate, 6000))
	f.Fuzz(func(t *testing.T, sent string) {
		r := strings.NewReader(sent)
		got, _ := firstContentType(r)
		slowly, _ := firstContentType(iotest.OneByteReader(strings.NewReader(sent)))
		if read := len(sent) - r.Len(); got != slowly || read > firstRequestBytes {
			t.Errorf("%q and %q, %d bytes read", got, slowly, read)
		}
	})
}
