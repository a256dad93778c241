package keyring

import (
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/proto/textfile"
)

// File holds the keys that a file had when it was last valid. The zero value has no keys. Only one goroutine calls
// Load; the other methods are for all.
type File struct {
	state atomic.Pointer[loaded]
}

type loaded struct {
	ring Ring
	err  error
}

// Read returns the contents of a valid key file, and its keys.
func Read(path string) ([]byte, Ring, error) {
	data, err := textfile.ReadFile(path, fileBytesMax)
	if err != nil {
		return nil, Ring{}, err
	}
	ring, err := Parse(data)
	if err != nil {
		return nil, Ring{}, fmt.Errorf("%s: %w", path, err)
	}
	return data, ring, nil
}

// Load reads the file, and reports whether its keys have changed. After an error, the previous keys stay in use.
// It is an error if the file has lost one of the needed keys.
func (f *File) Load(path string, needed ...string) (changed bool, _ error) {
	old := f.current().ring
	_, ring, err := Read(path)
	for _, id := range needed {
		if err == nil && slices.Contains(old.IDs(), id) && !slices.Contains(ring.IDs(), id) {
			err = fmt.Errorf("%s lacks key %s, which is still in use: add it before the broker restarts", path, id)
		}
	}
	if err != nil {
		ring = old
	}
	f.state.Store(&loaded{ring, err})
	return !slices.Equal(old.IDs(), ring.IDs()), err
}

func (f *File) current() loaded {
	if l := f.state.Load(); l != nil {
		return *l
	}
	return loaded{}
}

// Err is the error of the latest Load.
func (f *File) Err() error { return f.current().err }

// IDs is Ring.IDs for the current keys.
func (f *File) IDs() []string { return f.current().ring.IDs() }

// Seal is Ring.Seal for the current keys.
func (f *File) Seal(id string, secret, context []byte) ([]byte, error) {
	return f.current().ring.Seal(id, secret, context)
}

// Open is Ring.Open for the current keys.
func (f *File) Open(sealed, context []byte) ([]byte, error) {
	return f.current().ring.Open(sealed, context)
}
