package links

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/metadata"
)

// restoredFrom returns the ID of the cluster from whose backup this one began, or "".
func restoredFrom(s *metadata.State) string {
	if s.Restored == nil {
		return ""
	}
	for _, t := range s.AllTopics() {
		if t.Origin != nil && t.Origin.Backup == s.Restored.Backup {
			return t.Origin.ClusterID
		}
	}
	return ""
}

// probeSuccessor contacts the source of a link whose options are being replaced. It returns the source's cluster ID,
// which must be that of the old link, or of a cluster that was restored from it.
func (e *Engine) probeSuccessor(ctx context.Context, old, m *metadata.Mirror) (string, error) {
	found, err := e.probe(ctx, m, false)
	if err != nil || found.id == old.SourceClusterID {
		return found.id, err
	}
	// A restore keeps the IDs of topics, so they also reveal a cluster that was restored more than once.
	sharesID := func(t *metadata.Topic) bool {
		return t.Mirror.SourceID != [16]byte{} && t.Mirror.SourceID == found.topics[t.Name].TopicID
	}
	found, err = e.probe(ctx, m, true)
	if err != nil {
		return "", err
	}
	if found.reply.RestoredFrom != old.SourceClusterID &&
		!slices.ContainsFunc(e.state().MirrorTopics(old.Name), sharesID) {
		return "", refused("%s belongs to cluster %q, not to %q, and was not restored from a backup of it", m.Source,
			found.id, old.SourceClusterID)
	}
	return found.id, nil
}
