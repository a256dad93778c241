package metadata

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
)

const (
	// maxExportBytes bounds compressed metadata, which every broker holds in memory during a restore.
	maxExportBytes = 256 << 20
	// maxImportBytes bounds the same metadata after decompression.
	maxImportBytes = 1 << 30
)

// takeContents copies what a backup preserves from another State. The other fields describe the cluster's brokers and
// identity. from must be complete.
func (s *State) takeContents(from *State) {
	s.NextGroup, s.NextProducerID, s.MigratedBelow = from.NextGroup, from.NextProducerID, from.MigratedBelow
	s.Tenants, s.TenantRevision = from.Tenants, from.TenantRevision
	s.Topics, s.GroupSettings, s.PushOwners, s.Catalog = from.Topics, from.GroupSettings, from.PushOwners, from.Catalog
	s.Users, s.ACLs, s.Quotas = from.Users, from.ACLs, from.Quotas
	s.Mirrors, s.LastIncarnation, s.FirstLevel = from.Mirrors, from.LastIncarnation, from.FirstLevel
	s.BrokerSettings = nil
	if all := from.BrokerSettings[""]; all != nil {
		s.BrokerSettings = map[string]map[string]string{"": all}
	}
}

// Export encodes the metadata for a backup, as a compressed snapshot without brokers and assignments.
func (s *State) Export() ([]byte, error) {
	out := &State{Level: s.Level}
	out.takeContents(s.Complete())
	out.Topics = make(map[string]*Topic, s.TopicCount())
	for name, t := range s.AllTopics() {
		bare := *t
		bare.Origin, bare.Partitions, bare.PausedByRecovery, bare.PausedSinceMs = nil, nil, false, 0
		for _, p := range t.Partitions { // a snapshot needs a replica for each partition
			bare.Partitions = append(bare.Partitions, &Partition{Topic: name, Partition: p.Partition, Group: p.Group,
				Generation: p.Generation, Replicas: []Replica{{}}})
		}
		out.Topics[name] = &bare
	}
	out.absorbMaps() // write needs no indexes
	var buf bytes.Buffer
	var plain byteCount
	w := gzip.NewWriter(&buf)
	if err := (&snapshot{FormatVersion: snapshotVersion, State: out}).write(io.MultiWriter(w, &plain)); err != nil {
		return nil, err
	}
	_ = w.Close() // a Buffer does not fail
	if buf.Len() > maxExportBytes || plain > maxImportBytes {
		return nil, api.Errorf(api.CodePolicyViolation,
			"the metadata has %d bytes (%d compressed), and a backup holds at most %d (%d)",
			plain, buf.Len(), maxImportBytes, maxExportBytes)
	}
	return buf.Bytes(), nil
}

type byteCount int64

func (n *byteCount) Write(p []byte) (int, error) {
	*n += byteCount(len(p))
	return len(p), nil
}

// Import is the inverse of Export. All catalog objects get the given version, because their own are indexes in the log
// of another cluster.
func Import(data []byte, version uint64) (*State, error) {
	var s snapshot
	r, err := gzip.NewReader(bytes.NewReader(data))
	if err == nil {
		err = json.NewDecoder(io.LimitReader(r, maxImportBytes)).Decode(&s)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	if s.FormatVersion > snapshotVersion {
		return nil, fmt.Errorf("%w: snapshot version %d", ErrNewerFormat, s.FormatVersion)
	}
	if err := s.check(); err != nil {
		return nil, err
	}
	for i := range s.Catalog {
		s.Catalog[i].Version = max(version, catalog.Migrated)
	}
	return s.State, s.restoreCatalog()
}
