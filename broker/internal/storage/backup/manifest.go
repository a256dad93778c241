package backup

import (
	"bytes"
	"encoding/json"
	"fmt"
	"time"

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

// manifest is that of a new backup (see lists.go), or the outline of a stored one (see scan.go). Scans and bodyWriter
// depend on the order of the JSON fields here and in partitionLog.
type manifest struct {
	info  Info
	state *metadata.State // decoded Metadata

	// Only an outline has these.
	topics     map[[16]byte]*metadata.Topic // of state, by ID
	partitions map[transport.GroupID]topicPartition
	open       opener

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

	// These are set only while a backup is created.
	spooled   lists
	condensed bool // the replica's log may have gaps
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

// logOf returns a partition of an outline, or nil.
func (m *manifest) logOf(topicID [16]byte, number int32) *partitionLog {
	if t := m.topics[topicID]; t != nil && int(number) < len(t.Partitions) {
		return m.Logs[t.Partitions[number].Group]
	}
	return nil
}
