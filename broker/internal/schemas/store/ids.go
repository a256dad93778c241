package store

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"math"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// A registry counts its IDs from 1 for as long as it is their only issuer. A restore, a recovery or a mirror gives the
// sequence a second issuer, and neither knows what the other has issued since. No distance from the last known ID keeps
// them apart, because two restores of one backup know the same last ID. So each further issuer counts from a start of
// its own, which a hash of its random identity selects among rangeStarts numbers.
const (
	rangeFirst  = 1 << 30
	rangeStarts = 3 << 28 // leaves room above for clusters that skip ahead
)

// idEpoch stands in for sequence.sinceMs if a backup has no schemas of a tenant.
var idEpoch = time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC)

// issuerOf identifies a cluster as an issuer of IDs. It is another one after each recovery.
func issuerOf(cluster *metadata.State) string {
	if r := cluster.Recovery; r != nil {
		return cluster.ClusterID + "/" + r.ID
	}
	return cluster.ClusterID
}

func rangeStart(issuer string) int32 {
	sum := sha256.Sum256([]byte(issuer))
	return rangeFirst + int32(binary.BigEndian.Uint64(sum[:])%rangeStarts)
}

// newID returns an ID that has never been used. rank is that of request.idRank.
func (s *sequence) newID(cluster *metadata.State, rank, nowMs int64, c *change) (int32, error) {
	issuer := issuerOf(cluster)
	inherited := s.issuer != issuer && (s.issuer != "" || cluster.Restored != nil || issuer != cluster.ClusterID)
	id := int64(s.lastID) + 1
	if s.issuer != issuer {
		c.putIssuer(s.context, issuer, nowMs)
		id += maxIDs * rank
	}
	// An issuer keeps to its range once it has begun it, because lastID may then be in the range of another.
	start := rangeStart(issuer)
	hasRange := inherited || s.issuer != issuer && rank > 0 || s.ids[start] != nil
	if hasRange && cluster.Level >= feature.MirroredState {
		return s.firstUnused(start), nil
	}
	if inherited { // older releases continue after lastID, so skip what a tenant can have, and one ID for each second
		id += maxIDs + max(0, nowMs-cmp.Or(s.sinceMs, idEpoch.UnixMilli()))/1000
	}
	if id > math.MaxInt32 {
		return 0, schemas.NotPermitted.Errorf("no schema ID is left above %d", s.lastID)
	}
	return int32(id), nil
}

// firstUnused looks at maxIDs IDs at most.
func (s *sequence) firstUnused(id int32) int32 {
	for s.ids[id] != nil {
		id++
	}
	return id
}
