package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// Extensions of an entry are facts about it that its payload has no room for: a record batch is Kafka's, byte for byte.
// They stand in raft.Log.Extensions:
//
//	u8  1, the version
//	for each: u8 tag, uvarint length, value
const extensionsVersion = 1

// The tags of extensions.
const (
	// ExtTransaction is on the batch that begins a transaction and on the marker that ends it: see Transaction.
	ExtTransaction = 1
	// ExtCompacted is on a batch that lost records to compaction.
	ExtCompacted = 2
	// ExtCommand is a command of the state machine that is applied together with the batch.
	ExtCommand = 3
	// ExtCommitted lists, as uvarints, producers whose mirrored transactions are committed without a marker.
	ExtCommitted = 4
)

// ErrExtensions comes for extensions that cannot be read. A later release may have written them.
var ErrExtensions = errors.New("extensions of an entry are not understood")

// AppendExtension adds a fact to an entry's extensions, which may be nil.
func AppendExtension(ext []byte, tag byte, value []byte) []byte {
	if len(ext) == 0 {
		ext = append(ext, extensionsVersion)
	}
	ext = append(ext, tag)
	ext = binary.AppendUvarint(ext, uint64(len(value)))
	return append(ext, value...)
}

// FindExtension returns the first value with a tag, which shares memory with ext. ok is false if there is none. The
// error wraps ErrExtensions.
func FindExtension(ext []byte, tag byte) (value []byte, ok bool, err error) {
	if len(ext) == 0 {
		return nil, false, nil
	}
	if ext[0] != extensionsVersion {
		return nil, false, fmt.Errorf("%w: version %d", ErrExtensions, ext[0])
	}
	for rest := ext[1:]; len(rest) > 0; {
		n, w := binary.Uvarint(rest[1:])
		if w <= 0 || n > uint64(len(rest)-1-w) {
			return nil, false, fmt.Errorf("%w: the value of tag %d is truncated", ErrExtensions, rest[0])
		}
		end := 1 + w + int(n)
		if rest[0] == tag {
			return rest[1+w : end : end], true, nil
		}
		rest = rest[end:]
	}
	return nil, false, nil
}
