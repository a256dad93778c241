package partition

import (
	"iter"

	"github.com/flotilla-log/flotilla/partition/internal/archive"
	"github.com/flotilla-log/flotilla/proto/record"
)

// RemoteCatalog is a partition's list of tiered objects, read without opening the replica. The zero value is that of a
// new partition.
type RemoteCatalog struct{ s snapshot }

// ReadRemoteCatalog returns the catalog in the state of a checkpoint.
func ReadRemoteCatalog(state []byte) (*RemoteCatalog, error) {
	s, err := decodeSnapshot(state)
	if err != nil {
		return nil, err
	}
	return &RemoteCatalog{*s}, nil
}

// Replay applies a command that follows the checkpoint, if it changes the catalog or the log start. term is that of the
// command's entry, and end is the offset at which the log ends.
func (c *RemoteCatalog) Replay(data []byte, term uint64, end record.Offset) error {
	if len(data) == 0 || data[0] < ownCommandMin {
		return nil
	}
	c.s.next = end
	cmd, err := decodeCommand(data)
	switch cmd := cmd.(type) {
	case trimCommand:
		c.s.logStart = max(c.s.logStart, min(cmd.logStart, end))
	case remoteCommand:
		cmd.apply(&c.s, term)
	}
	return err
}

// Used reports whether the partition has ever uploaded an object.
func (c *RemoteCatalog) Used() bool { return c.s.remote.Used() }

// LogStart is the first offset that retention has not deleted. The oldest objects may end before it.
func (c *RemoteCatalog) LogStart() record.Offset { return c.s.logStart }

// Evicted is the offset below which replicas may remove their segments.
func (c *RemoteCatalog) Evicted() record.Offset { return c.s.remote.LocalStart }

// Objects yields the wanted objects and pages, oldest first. The Info of a page summarises the objects below it, and
// load reads the page only if it is wanted. An error ends the sequence.
func (c *RemoteCatalog) Objects(
	wanted func(RemoteObject) bool, load func(name string) ([]byte, error),
) iter.Seq2[RemoteObject, error] {
	return func(yield func(RemoteObject, error) bool) {
		r := archive.Reader{Catalog: c.s.remote, Load: func(e archive.Entry) ([]byte, error) { return load(e.Name()) }}
		for e, err := range r.All(func(e archive.Entry) bool { return wanted(remoteObject(e)) }) {
			if !yield(remoteObject(e), err) {
				return
			}
		}
	}
}
