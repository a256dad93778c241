package links

import (
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// SyncFailing reports, for each link whose rounds run on this broker, whether the latest one failed.
func (e *Engine) SyncFailing() map[string]bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	failing := map[string]bool{}
	for name, f := range e.followers {
		if f.link.Mode() == metadata.MirrorFollowing && f.link.State != mirror.Paused {
			failing[name] = f.last.Load().Error != ""
		}
	}
	return failing
}
