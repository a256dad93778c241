package metadata

import (
	"bufio"
	"cmp"
	"encoding/json"
	"io"

	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// entriesPerSnapshotStep is the number of partitions and groups for which snapshots move apart by another
// Timing.SnapshotEvery commands. So the cost of snapshots per command does not grow with the cluster.
const entriesPerSnapshotStep = 16_384

// replayBytesMax is the size of the commands after which a snapshot is due, however few they are. It limits the replay
// after a crash.
const replayBytesMax = 64 << 20

// paceSnapshots adapts the distance between snapshots to their size, and to the size of the commands.
func (n *Node) paceSnapshots() {
	s, c := n.Latest(), n.raft.ReloadableConfig()
	every := n.cfg.Timing.SnapshotEvery * uint64(1+(s.PartitionCount()+s.GroupCount())/entriesPerSnapshotStep)
	if n.fsm.replayBytes.Load() > replayBytesMax {
		every = 1
	}
	if every == c.SnapshotThreshold {
		return
	}
	c.SnapshotThreshold = every
	if err := n.raft.ReloadConfig(c); err != nil {
		n.log.Warn("changing the distance between snapshots", "error", err)
	}
}

// write encodes the snapshot as JSON. It encodes one topic, group or object at a time, so the text is never in memory
// as a whole.
func (s *snapshot) write(to io.Writer) error {
	state, w := s.State.Indexed(), &jsonWriter{out: bufio.NewWriterSize(to, 64<<10)}
	var objects catalog.Catalog // below feature.Catalog, the settings stand for them
	if state.Level >= feature.Catalog {
		objects = state.Catalog
	}
	w.unclosed(snapshot{FormatVersion: s.FormatVersion, Index: s.Index, Requests: s.Requests})
	w.text(`,"state":`)
	w.unclosed(struct {
		*State
		Topics     any                  `json:"topics,omitempty"` // hides the State's field
		PushOwners map[string]PushOwner `json:"push_owners,omitempty"`
	}{State: state, PushOwners: builtIn(storedTables(state).pushOwners)})
	w.text(`,"topics":{`)
	for name, t := range state.AllTopics() {
		stripped := *t
		stripped.Settings = objects.Strip(catalog.Topic(name), t.Settings)
		w.member(name, &stripped)
	}
	w.text(`},"group_settings":{`)
	for name, set := range state.AllGroups() {
		w.member(name, objects.Strip(catalog.Group(name), set))
	}
	w.text(`}}`)
	if all := objects.All(); len(all) > 0 {
		w.text(`,"catalog":[`)
		for i := range all {
			w.value(&all[i])
		}
		w.text(`]`)
	}
	w.text("}\n")
	return cmp.Or(w.err, w.out.Flush())
}

// jsonWriter keeps the first encoding error in err. Write errors show when out is flushed.
type jsonWriter struct {
	out        *bufio.Writer
	afterValue bool
	err        error
}

func (w *jsonWriter) text(s string) {
	_, _ = w.out.WriteString(s)
	w.afterValue = false
}

func (w *jsonWriter) encode(v any) []byte {
	data, err := json.Marshal(v)
	w.err = cmp.Or(w.err, err)
	return data
}

// value writes v, with a comma if it follows another value.
func (w *jsonWriter) value(v any) {
	if w.afterValue {
		w.text(",")
	}
	_, _ = w.out.Write(w.encode(v))
	w.afterValue = true
}

func (w *jsonWriter) member(name string, v any) {
	w.value(name)
	w.text(":")
	w.value(v)
}

// unclosed writes a struct without its closing brace.
func (w *jsonWriter) unclosed(v any) {
	if data := w.encode(v); len(data) > 0 {
		_, _ = w.out.Write(data[:len(data)-1])
	}
}
