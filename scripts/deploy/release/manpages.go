package main

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// manDir is the folder of the man pages, in an archive and below /usr/share.
const manDir = "man/man1/"

// manPages has a binary write its man pages, and returns them compressed.
func (r *release) manPages(binary string) (pages []entry, err error) {
	dir, err := os.MkdirTemp(r.work, "man-")
	if err != nil {
		return nil, err
	}
	date := []string{fmt.Sprint("SOURCE_DATE_EPOCH=", r.time.Unix()), "TZ=UTC"}
	if _, err := output(r.work, date, binary, "man-pages", dir); err != nil {
		return nil, err
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, f := range files {
		text, err := os.ReadFile(filepath.Join(dir, f.Name()))
		if err != nil {
			return nil, err
		}
		var b bytes.Buffer
		zw := gzip.NewWriter(&b)
		_, err = zw.Write(text)
		if err := errors.Join(err, zw.Close()); err != nil {
			return nil, err
		}
		pages = append(pages, entry{name: manDir + f.Name() + ".gz", mode: 0o644, data: b.Bytes()})
	}
	return pages, nil
}
