// Package textfile reads the text that people give to the broker, the client and the command line. UTF-8 with or
// without a byte-order mark, and UTF-16 with one, give the same result. Any other encoding is refused, because a parser
// that replaces invalid bytes would make different names equal.
//
// Errors never quote the text, which may be a secret.
package textfile

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"unicode/utf8"
)

// MaxBytes is the limit for files that have no smaller one, such as configuration files and certificate bundles.
const MaxBytes = 16 << 20

// ErrTooLarge means that the text exceeds the caller's limit, which applies to its size in UTF-8.
var ErrTooLarge = errors.New("the text is larger than the limit")

var (
	errCodePage = errors.New("not UTF-8 text (it may be Windows-1252 or another code page): save the file as UTF-8")
	errNUL      = errors.New("not UTF-8 text (it has a NUL byte, so it may be binary, or UTF-16 without a " +
		"byte-order mark): save the file as UTF-8")
)

// CheckLine returns the reason why a line from NewReader is not text, or nil.
func CheckLine(line []byte) error {
	switch {
	case bytes.IndexByte(line, 0) >= 0:
		return errNUL
	case !utf8.Valid(line):
		return errCodePage
	}
	return nil
}

func check(text []byte, maxBytes int) error {
	if len(text) > maxBytes {
		return fmt.Errorf("%w of %d bytes", ErrTooLarge, maxBytes)
	}
	number := 0
	for ended := range bytes.Lines(text) {
		for line := range bytes.SplitSeq(bytes.TrimSuffix(ended, []byte("\r\n")), []byte("\r")) {
			number++
			if err := CheckLine(line); err != nil {
				return fmt.Errorf("line %d is %w", number, err)
			}
		}
	}
	return nil
}

// Read returns all of r as UTF-8 without a byte-order mark. Line endings stay as they are.
func Read(r io.Reader, maxBytes int) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(NewReader(r), int64(maxBytes)+1))
	if err != nil {
		return nil, err
	}
	if err := check(text, maxBytes); err != nil {
		return nil, err
	}
	return text, nil
}

// Decode is Read for the contents of a file that are in memory already.
func Decode(contents []byte) ([]byte, error) {
	return Read(bytes.NewReader(contents), 2*len(contents)) // UTF-16 grows by half at most
}

// ReadFile is Read for a file. Every error is an *fs.PathError, so errors.Unwrap gives the cause without the path.
func ReadFile(path string, maxBytes int) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := Read(f, maxBytes)
	if _, hasPath := errors.AsType[*fs.PathError](err); err != nil && !hasPath {
		return nil, &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return text, err
}

// FirstLine returns the first line of r without its ending. It does not wait for more input than that.
func FirstLine(r io.Reader, maxBytes int) (string, error) {
	line, err := bufio.NewReader(io.LimitReader(NewReader(r), int64(maxBytes+len("\r\n")))).ReadBytes('\n')
	if err != nil && err != io.EOF {
		return "", err
	}
	line = bytes.TrimSuffix(bytes.TrimSuffix(line, []byte("\n")), []byte("\r"))
	if err := check(line, maxBytes); err != nil {
		return "", err
	}
	return string(line), nil
}

// ReadKeyPair reads a certificate and its key from two PEM files.
func ReadKeyPair(certPath, keyPath string) (tls.Certificate, error) {
	cert, err := ReadFile(certPath, MaxBytes)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := ReadFile(keyPath, MaxBytes)
	if err != nil {
		return tls.Certificate{}, err
	}
	return KeyPair(cert, key)
}
