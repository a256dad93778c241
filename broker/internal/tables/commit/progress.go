package commit

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/record"
)

// The table's properties. Their values are JSON, and stored formats.
const (
	// ProgressProperty says whose table it is and how far it is.
	ProgressProperty = "flotilla.progress"
	// GapsProperty lists the most recent ranges of offsets that were deleted before the table had them.
	GapsProperty = "flotilla.gaps"

	// A table in which Flotilla deletes rows has a later version, so that a broker that knows only appends stops at it.
	appendVersion, deletesVersion = 1, 2

	// gapsMax bounds the ranges of missed offsets in a table. The oldest are dropped.
	gapsMax = 32
)

// progress is the value of ProgressProperty.
type progress struct {
	Version   int    `json:"version"`
	ClusterID string `json:"cluster_id"`
	TopicID   string `json:"topic_id"`
	// Topic is the name without a tenant's prefix.
	Topic     string     `json:"topic,omitempty"`
	Positions []position `json:"positions"`
	// Sequence is the sequence number of the last snapshot that has added or deleted rows, or 0.
	Sequence    int64  `json:"sequence,omitempty"`
	Rows        int64  `json:"rows,omitempty"`
	ErrorRows   int64  `json:"error_rows,omitempty"`
	Missed      int64  `json:"missed,omitempty"`
	LastError   string `json:"last_error,omitempty"`
	CommittedMs int64  `json:"committed_ms,omitempty"`
	// Reconverted is zero until a reconversion commits, which also sets Deletes.
	Reconverted reconverted `json:"reconverted,omitzero"`
	// Deletes is set once Flotilla has written position deletes for another reason than upserts.
	Deletes bool `json:"deletes,omitempty"`
	// Upsert is nil in an append-only table.
	Upsert *upsertProgress `json:"upsert,omitempty"`
}

func (p *progress) version() int {
	if p.Upsert != nil || p.Deletes {
		return deletesVersion
	}
	return appendVersion
}

// position is stored as [next], or as [next, next - last offset, epoch, digest].
type position convert.Position

func (p position) MarshalJSON() ([]byte, error) {
	if p.Last == nil {
		return fmt.Appendf(nil, "[%d]", p.Next), nil
	}
	return fmt.Appendf(nil, "[%d,%d,%d,%d]", p.Next, p.Next-p.Last.Offset, p.Last.Epoch, p.Last.Digest), nil
}

var errPosition = errors.New("a position is impossible")

func (p *position) UnmarshalJSON(data []byte) error {
	var n []int64
	if err := json.Unmarshal(data, &n); err != nil {
		return err
	}
	if len(n) != 1 && len(n) != 4 {
		return errPosition
	}
	*p = position{Next: record.Offset(n[0])}
	if len(n) == 4 {
		if int64(int32(n[2])) != n[2] || n[3] < 0 || n[3] > math.MaxUint32 {
			return errPosition
		}
		p.Last = &convert.RecordID{Offset: record.Offset(n[0] - n[1]), Epoch: int32(n[2]), Digest: uint32(n[3])}
	}
	if !convert.Position(*p).Valid() {
		return errPosition
	}
	return nil
}

func parseProgress(value string) (p progress, _ error) {
	var head struct{ Version int }
	if err := json.Unmarshal([]byte(value), &head); err != nil {
		return p, err
	}
	if head.Version > deletesVersion {
		return p, fmt.Errorf("it has version %d, which a later release has written", head.Version)
	}
	if err := json.Unmarshal([]byte(value), &p); err != nil {
		return p, err
	}
	if p.Version != p.version() || len(p.Positions) == 0 || min(p.Sequence, p.Rows, p.ErrorRows, p.Missed) < 0 {
		return p, errors.New("a field is missing or negative")
	}
	if p.Upsert != nil && !p.Upsert.valid() {
		return p, errors.New("a field of upsert is missing or out of range")
	}
	if _, ok := p.topicID(); !ok {
		return p, errors.New("the topic ID is malformed")
	}
	return p, nil
}

func (p *progress) encode() string {
	p.Version = p.version()
	data, _ := json.Marshal(p) // It has only strings and integers.
	return string(data)
}

func (p *progress) topicID() (id [16]byte, ok bool) {
	decoded, err := hex.DecodeString(p.TopicID)
	copy(id[:], decoded)
	return id, err == nil && len(decoded) == len(id)
}

func (p *progress) belongsTo(src *Source) bool {
	id, _ := p.topicID()
	return p.ClusterID == src.ClusterID && id == src.TopicID
}

// continuedBy returns a copy for a topic. Partitions that the table has not seen start at offset 0.
func (p progress) continuedBy(src *Source) progress {
	p.Version, p.ClusterID, p.TopicID = p.version(), src.ClusterID, hex.EncodeToString(src.TopicID[:])
	p.Topic = tenancy.Local(src.Topic)
	p.Positions = append(slices.Clone(p.Positions), make([]position, max(len(src.Leaders)-len(p.Positions), 0))...)
	if p.Upsert != nil {
		p.Upsert = new(*p.Upsert)
		if !p.hasRecords() {
			p.Upsert.Partitions = len(p.Positions)
		}
	}
	return p
}

// next returns the next offsets of at least that many partitions.
func (p *progress) next(partitions int) []record.Offset {
	next := make([]record.Offset, max(partitions, len(p.Positions)))
	for i, at := range p.Positions {
		next[i] = at.Next
	}
	return next
}

// gap is an element of GapsProperty. To is the first offset after it.
type gap struct {
	Partition int32         `json:"partition"`
	From      record.Offset `json:"from"`
	To        record.Offset `json:"to"`
}

// appendGaps returns the value of GapsProperty with more gaps. Only people read it, so a malformed one is replaced.
func appendGaps(value string, more []gap) string {
	var gaps []gap
	if json.Unmarshal([]byte(value), &gaps) != nil {
		gaps = nil
	}
	gaps = append(gaps, more...)
	data, _ := json.Marshal(gaps[max(len(gaps)-gapsMax, 0):]) // It has only integers.
	return string(data)
}
