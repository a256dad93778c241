package datafile

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/klauspost/compress/zstd"
)

// parquet-mr compresses a page as a stream, whose frame has no size and a window that is larger than the page.
func TestAZstdFrameWithoutItsSizeIsRead(t *testing.T) {
	var page []byte
	for i := range 30_000 {
		page = fmt.Append(page, i*i)
	}
	var stored bytes.Buffer
	w, err := zstd.NewWriter(&stored, zstd.WithWindowSize(2<<20), zstd.WithEncoderConcurrency(1))
	check(t, err)
	_, err = w.Write(page)
	check(t, err)
	check(t, w.Close())
	var header zstd.Header
	check(t, header.Decode(stored.Bytes()))
	if header.HasFCS {
		t.Fatal("the frame has its size")
	}
	got := make([]byte, len(page))
	n, err := decodeZstd(stored.Bytes(), got)
	if err != nil || !bytes.Equal(got[:n], page) {
		t.Errorf("got %d of %d bytes, and %v", n, len(page), err)
	}
	if _, err := decodeZstd(stored.Bytes(), got[1:]); err == nil {
		t.Error("the page fits a buffer that is too small")
	}
}
