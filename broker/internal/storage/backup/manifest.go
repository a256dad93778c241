package backup

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record/crc"
	"github.com/flotilla-log/flotilla/raftlog"
)

// A manifest begins with one line, which is all that List reads: the CRC-32C of the header in 8 hex digits, a space,
// and the header as JSON. The body follows as JSON in gzip.
const (
	manifestFormat   = 1
	headerBytesMax   = 1024
	manifestBytesMax = 1 << 30 // of the body, uncompressed
)

// Info describes a backup.
type Info struct {
	ID        string `json:"id"`
	ClusterID string `json:"cluster_id"`
	// Time is that of the cut.
	Time time.Time `json:"time"`
	// Topics and Partitions do not count internal topics.
	Topics     int `json:"topics"`
	Partitions int `json:"partitions"`
	// Bytes is the size of all that the backup needs. UploadedBytes is what it added to the store.
	Bytes         int64 `json:"bytes"`
	UploadedBytes int64 `json:"uploaded_bytes"`
	// Pause is the longest that a commit waited for the cut.
	Pause     time.Duration `json:"pause"`
	Scheduled bool          `json:"scheduled,omitempty"`
	// GapCount is how many ranges of records the backup lacks. Gaps names them, one per line.
	GapCount int    `json:"gap_count,omitempty"`
	Gaps     string `json:"-"`
	// Problem says why the manifest cannot be read. Only ID, ClusterID and Time are set then.
	Problem string `json:"-"`
}

type header struct {
	Format int           `json:"format"`
	Level  feature.Level `json:"level"`
	Info
	BodyCRC uint32 `json:"body_crc"`
}

type manifest struct {
	info   Info
	state  *metadata.State              // decoded Metadata
	topics map[[16]byte]*metadata.Topic // of state, by ID; set by decodeManifest

	Metadata []byte `json:"metadata"`
	// Committing has the transactions that are committed and may lack markers: their numbers by producer ID.
	Committing map[int64]uint64 `json:"committing,omitempty"`
	Logs       logs             `json:"logs"`
}

type logs map[transport.GroupID]*partitionLog

// partitionLog is one partition. That of a service has only its Cut.
type partitionLog struct {
	// Begin is the checkpoint before the first range, unless that begins with entry 1. Cut is the one after the last.
	Begin      extent             `json:"begin,omitzero"`
	Ranges     []extent           `json:"ranges,omitempty"`
	Cut        extent             `json:"cut"`
	Compaction raftlog.Compaction `json:"compaction,omitzero"`
	// Tiered are the objects and pages of the partition's catalog. Some of Ranges may be among them.
	Tiered []extent `json:"tiered,omitempty"`
	// Lost are those that the store lacked (feature.BackupGaps). They are not among Tiered.
	Lost []lostObject `json:"lost,omitempty"`
}

// extent is a part of an object: a range of the log, or other bytes with their checksum.
type extent struct {
	Object string `json:"object"`
	Offset int64  `json:"offset,omitempty"`
	// Info has only Size and Checksum for a page, and also LastIndex for a checkpoint.
	Info raftlog.ObjectInfo `json:"info"`
	// Salt identifies the version of the segment that a range was uploaded from. It is 0 in a tiered object.
	Salt uint64 `json:"salt,omitempty"`
}

func (x extent) isRange() bool { return x.Info.SegmentBytes > 0 }

// local returns what a replica needs on its disk.
func (l *partitionLog) local() []extent {
	if l.Begin.Object == "" {
		return append([]extent{l.Cut}, l.Ranges...)
	}
	return append([]extent{l.Cut, l.Begin}, l.Ranges...)
}

// extents returns everything once, beginning with local.
func (l *partitionLog) extents() []extent {
	all, isLocal := l.local(), map[string]bool{}
	for _, x := range all {
		isLocal[x.Object] = true
	}
	return append(all, slices.DeleteFunc(slices.Clone(l.Tiered), func(x extent) bool { return isLocal[x.Object] })...)
}

func (m *manifest) encode() ([]byte, error) {
	text, err := json.Marshal(m)
	if err != nil {
		return nil, err
	}
	if len(text) > manifestBytesMax {
		return nil, fmt.Errorf("the manifest has %d bytes, and the limit is %d", len(text), manifestBytesMax)
	}
	return frameManifest(header{Format: manifestFormat, Level: m.state.Level, Info: m.info}, text)
}

func frameManifest(h header, text []byte) ([]byte, error) {
	var body bytes.Buffer
	w := gzip.NewWriter(&body)
	_, _ = w.Write(text) // a Buffer does not fail
	_ = w.Close()
	h.BodyCRC = crc.Sum(body.Bytes())
	line, err := json.Marshal(h)
	return fmt.Appendf(nil, "%08x %s\n%s", crc.Sum(line), line, body.Bytes()), err
}

func decodeHeader(data []byte) (h header, body []byte, err error) {
	line, body, whole := bytes.Cut(data, []byte("\n"))
	sum, line, _ := bytes.Cut(line, []byte(" "))
	if !whole || string(sum) != fmt.Sprintf("%08x", crc.Sum(line)) || json.Unmarshal(line, &h) != nil {
		return h, nil, fmt.Errorf("%w: invalid header", errCorrupt)
	}
	if h.Format > manifestFormat || h.Level > feature.Supported().Newest {
		return h, nil, fmt.Errorf("%w: format %d, feature level %d", raftlog.ErrNewerFormat, h.Format, h.Level)
	}
	return h, body, nil
}

func decodeManifest(data []byte) (*manifest, error) {
	h, body, err := decodeHeader(data)
	if err != nil {
		return nil, err
	}
	if crc.Sum(body) != h.BodyCRC {
		return nil, fmt.Errorf("%w: the CRC does not match", errCorrupt)
	}
	m := &manifest{info: h.Info}
	r, err := gzip.NewReader(bytes.NewReader(body))
	if err == nil {
		err = json.NewDecoder(io.LimitReader(r, manifestBytesMax)).Decode(m)
	}
	if err == nil {
		m.state, err = metadata.Import(m.Metadata, 0)
	}
	if err == nil {
		err = m.check()
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errCorrupt, err)
	}
	m.topics = map[[16]byte]*metadata.Topic{}
	for _, t := range m.state.AllTopics() {
		m.topics[t.ID] = t
	}
	if m.info.GapCount > 0 {
		m.info = m.describe(m.state.SortedTopics())
	}
	return m, nil
}

// logOf returns a partition of a decoded manifest, or nil.
func (m *manifest) logOf(topicID [16]byte, number int32) *partitionLog {
	if t := m.topics[topicID]; t != nil && int(number) < len(t.Partitions) {
		return m.Logs[t.Partitions[number].Group]
	}
	return nil
}

// check makes sure that each partition has a log without holes, in objects of the backup's own cluster.
func (m *manifest) check() error {
	if n := m.state.PartitionCount(); n != len(m.Logs) || n != len(m.state.Groups()) {
		return fmt.Errorf("%d partitions have %d logs", n, len(m.Logs))
	}
	for _, t := range m.state.AllTopics() {
		if len(t.Partitions) == 0 || t.ReplicationFactor < 1 {
			return fmt.Errorf("topic %q has no partitions or replicas", t.Name)
		}
		if err := metadata.ValidateTopicName(api.OriginalTopic(t.Name)); err != nil || strings.Contains(t.Name, "/") {
			return fmt.Errorf("invalid topic name %.300q", t.Name)
		}
		for _, p := range t.Partitions {
			if err := m.checkLog(t, p); err != nil {
				return fmt.Errorf("%s: %w", p, err)
			}
		}
	}
	return nil
}

func (m *manifest) checkLog(t *metadata.Topic, p *metadata.Partition) error {
	l := m.Logs[p.Group]
	if l == nil || p.Group == metadata.Group || p.Group >= m.state.NextGroup {
		return errors.New("it has no log")
	}
	tiered := objectstore.PartitionPrefix(m.info.ClusterID, t.ID, p.Partition)
	for _, x := range slices.Concat(l.local(), l.Tiered) {
		own := strings.HasPrefix(x.Object, tiered) || strings.HasPrefix(x.Object, dataPrefix(m.info.ClusterID))
		if !own || objectstore.CheckName(x.Object) != nil || x.Offset < 0 || x.Info.Size <= 0 {
			return fmt.Errorf("invalid reference to object %.100q", x.Object)
		}
	}
	last := l.Begin.Info.LastIndex
	for _, x := range l.Ranges {
		if !x.isRange() || x.Info.FirstIndex != last+1 || x.Info.LastIndex <= last {
			return fmt.Errorf("entry %d is missing", last+1)
		}
		last = x.Info.LastIndex
	}
	if t.Kind == metadata.KindData && last != l.Cut.Info.LastIndex {
		return fmt.Errorf("its log ends at entry %d instead of %d", last, l.Cut.Info.LastIndex)
	}
	return nil
}
