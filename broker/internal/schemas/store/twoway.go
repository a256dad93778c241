package store

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// When two clusters mirror each other, each subject is writable on one of them, and both issue IDs.

// sources returns the IDs of the clusters that this one mirrors, in order.
func sources(cluster *metadata.State) (ids []string) {
	for _, m := range cluster.Mirrors {
		if m.Mode() == metadata.MirrorFollowing {
			ids = append(ids, m.SourceClusterID)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// idRank differs between a cluster and one that it mirrors, so that they begin to issue IDs in different ranges.
func (r *request) idRank() int64 {
	cluster := r.metadata()
	ids := sources(cluster)
	if len(ids) == 0 || r.tenant != tenancy.Default && !mirrorsTenant(cluster, r.tenant) {
		return 0
	}
	lower, _ := slices.BinarySearch(ids, cluster.ClusterID)
	return 1 + int64(lower)
}

func mirrorsTenant(cluster *metadata.State, k tenancy.Key) bool {
	for _, m := range cluster.Mirrors {
		if m.Mode() == metadata.MirrorFollowing && m.Options.TenantMatcher()(k) {
			return true
		}
	}
	return false
}

// switchoversTo identifies the switchovers from this cluster to another. It is empty while one is unfinished.
func switchoversTo(cluster *metadata.State, peer string) string {
	var all []string
	for _, m := range cluster.Mirrors {
		if m.SourceClusterID != peer || m.PeerAttempt == 0 || m.Mode() == metadata.MirrorWritable {
			continue
		}
		if m.Mode() == metadata.MirrorReadOnly {
			return ""
		}
		all = append(all, fmt.Sprintf("%s/%d", m.Name, m.PeerAttempt))
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

// shareName is the name under which a shareRequest is stored among the subjects, with its Switchovers as the origin.
// No client can use that name, and an entry with only a mode is neither listed nor exported.
func shareName(peer string) string { return "\x00" + peer }

// movedBy reports whether a link's switchover has moved the whole registry. Once demoted, the old source accepts
// no change that the new one would miss: none, unless the new one still mirrors it through another link.
func (s *space) movedBy(m *metadata.Mirror, cluster *metadata.State) bool {
	shared := s.subjects[shareName(m.SourceClusterID)].origin
	return m.PeerAttempt != 0 && (shared == "" || shared != switchoversTo(cluster, m.SourceClusterID))
}

// shareRequest records that Peer mirrors this cluster even after Switchovers. If that is empty, Peer does not.
type shareRequest struct{ Peer, Switchovers string }

func alwaysAllowed(*space, *metadata.State) error { return nil }

func (r *request) share(req shareRequest) (none struct{}, _ error) {
	return none, r.write(&none, func(c *change) error {
		return r.read(func(s *space) error {
			switch name := shareName(req.Peer); req.Switchovers {
			case s.subjects[name].origin:
			case "":
				c.putSubject(name, schemas.Config{}, "")
			default:
				c.putSubject(name, schemas.Config{Mode: schemas.ReadWrite}, req.Switchovers)
			}
			return nil
		})
	}, alwaysAllowed)
}

// claimOrphans finds the subjects that each cluster has copied from the other. The one with the lower ID takes them.
func (r *Registry) claimOrphans(ctx context.Context, source string, ours, theirs schemas.Export) error {
	self := r.host.metadata().ClusterID
	if self > source || !slices.Contains(theirs.Sources, self) {
		return nil
	}
	copied := map[string]bool{}
	for _, sub := range ours.Subjects {
		copied[sub.Name] = sub.Origin == source
	}
	for _, sub := range theirs.Subjects {
		if sub.Origin == self && copied[sub.Name] {
			if _, err := callClaim.ask(ctx, r, claimRequest{source, sub.Name}); err != nil {
				return err
			}
		}
	}
	return nil
}

// claimRequest makes a subject that was copied from Source this cluster's own.
type claimRequest struct{ Source, Subject string }

func (r *request) claim(req claimRequest) (none struct{}, _ error) {
	return none, r.write(&none, func(c *change) error {
		return r.read(func(s *space) error {
			if sub := s.subjects[req.Subject]; sub.origin == req.Source {
				c.putSubject(req.Subject, sub.config, "")
			}
			return nil
		})
	}, alwaysAllowed)
}
