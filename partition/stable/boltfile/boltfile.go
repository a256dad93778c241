// Package boltfile reads and checks bbolt files.
//
// Deprecated: Use github.com/flotilla-log/flotilla/broker/metadata/boltfile.
package boltfile

import "github.com/flotilla-log/flotilla/broker/metadata/boltfile"

// ErrDamaged means that the file is not as bbolt writes it.
var ErrDamaged = boltfile.ErrDamaged

// File is what a file holds.
type File = boltfile.File

// Pair is a key with its value.
type Pair = boltfile.Pair

// Read reads the file at path.
func Read(path string) (*File, error) { return boltfile.Read(path) }

// Parse reads a file from memory. The result refers to data.
func Parse(data []byte) (*File, error) { return boltfile.Parse(data) }
