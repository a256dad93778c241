package objectstore

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
)

// Exactly returns a reader of the first size bytes of r. It fails with io.ErrUnexpectedEOF if r has fewer.
func Exactly(r io.Reader, size int64) io.Reader { return &exactReader{r: r, left: size} }

type exactReader struct {
	r    io.Reader
	left int64
	err  error // kept, because io.ReadFull drops an error that comes with the last bytes
}

func (e *exactReader) Read(p []byte) (n int, _ error) {
	switch {
	case e.err != nil:
		return 0, e.err
	case e.left < 0:
		return 0, fmt.Errorf("invalid object size %d", e.left)
	case e.left == 0:
		return 0, io.EOF
	case len(p) == 0:
		return 0, nil
	}
	n, e.err = e.r.Read(p[:min(int64(len(p)), e.left)])
	if e.left -= int64(n); e.err == io.EOF && e.left > 0 {
		e.err = io.ErrUnexpectedEOF
	}
	return n, e.err
}

// RangeLength checks the arguments of Get against an object's size, and returns how many bytes they select.
func RangeLength(name string, size, offset, length int64) (int64, error) {
	if offset < 0 || offset > size || length > size-offset {
		return 0, fmt.Errorf("%s: reading %d bytes at %d of %d: %w", name, length, offset, size, io.ErrUnexpectedEOF)
	}
	if length < 0 {
		return size - offset, nil
	}
	return length, nil
}

// CheckSmall applies SmallBytesMax.
func CheckSmall(name string, size int64) error {
	if size > SmallBytesMax {
		return fmt.Errorf("%s: the object exceeds the limit of %d bytes", name, SmallBytesMax)
	}
	return nil
}

// ReadSmall reads the body of an object for Load.
func ReadSmall(name string, body io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(body, SmallBytesMax+1))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return data, CheckSmall(name, int64(len(data)))
}

// load implements Load on the result of Get, for stores whose versions are hashes of the content.
func load(name string, body io.ReadCloser, err error) ([]byte, Version, error) {
	if err != nil {
		return nil, "", err
	}
	defer body.Close()
	data, err := ReadSmall(name, body)
	if err != nil {
		return nil, "", err
	}
	return data, versionOf(data), nil
}

func versionOf(data []byte) Version {
	sum := sha256.Sum256(data)
	return Version(hex.EncodeToString(sum[:]))
}
