package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"strings"
	"time"
)

// entry is a member of an archive. A name that ends in a slash is a directory.
type entry struct {
	name  string
	mode  int64
	owner int
	data  []byte
}

// writeTar takes nothing from the file system or the clock, so equal arguments give equal bytes.
func writeTar(w io.Writer, modified time.Time, entries []entry) error {
	tw := tar.NewWriter(w)
	for _, e := range entries {
		h := &tar.Header{Typeflag: tar.TypeReg, Name: e.name, Mode: e.mode, Uid: e.owner, Gid: e.owner,
			Size: int64(len(e.data)), ModTime: modified}
		if strings.HasSuffix(e.name, "/") {
			h.Typeflag = tar.TypeDir
		}
		if err := tw.WriteHeader(h); err != nil {
			return err
		}
		if _, err := tw.Write(e.data); err != nil {
			return err
		}
	}
	return tw.Close()
}

func tarGzip(modified time.Time, entries []entry) ([]byte, error) {
	var b bytes.Buffer
	zw := gzip.NewWriter(&b)
	err := errors.Join(writeTar(zw, modified, entries), zw.Close())
	return b.Bytes(), err
}
