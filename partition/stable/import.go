package stable

import (
	"fmt"

	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// Value is one stored value of a Raft group.
type Value struct {
	Group transport.GroupID
	Key   string
	// Marker is true for a value of Store.Put, and false for one of hashicorp/raft.
	Marker bool
	Data   []byte
}

// Import replaces the file at path by one that holds exactly these values. No Store may have the file open. The new
// file is durable when Import returns nil; a crash before that leaves either the old file or the new one.
func Import(fsys vfs.FS, path string, values []Value) error {
	changes := make([]change, len(values))
	for i, v := range values {
		changes[i] = change{group: v.Group, key: v.Key, value: v.Data}
		if v.Marker {
			changes[i].key = markerPrefix + v.Key
		}
	}
	file := journal{fs: fsys, path: path, least: leastFileSize}
	if err := file.rewrite(changes, 0); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return file.close()
}
