package links

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// maxWarnings bounds the warnings in a mirror's status.
const maxWarnings = 100

// perRequest bounds the ACLs or groups in one request.
const perRequest = 100

// round copies everything but records from a source, once.
type round struct {
	*Engine
	src   remote
	link  *metadata.Mirror
	final bool // see syncFinal
	// hasPositions is set if the source has reported queue positions, which include those of share groups.
	hasPositions bool
	// schemaToken identifies the source's schemas as of the last round that copied them all.
	schemaToken *string
	// shared names the copiers that both clusters have, and memory has what each of them remembers.
	shared []string
	memory *sync.Map
	own    map[string][]api.TopicSetting // see ownSettings
	// tenants has those that the link copies, besides the default tenant.
	tenants []tenancy.Key
	// recordsOnly is set if the source is Flotilla, and no copier can run.
	recordsOnly bool

	warningsMu sync.Mutex
	warnings   []string
	lost       []string               // see outcome.Lost
	skipped    atomic.Pointer[string] // see outcome.Skipped
	postponed  atomic.Bool            // see postpone
}

// copied is current, unlike r.link.Copied.
func (r *round) copied() metadata.MirrorCopies {
	return cmp.Or(r.state().Mirrors[r.link.Name], r.link).Copied
}

func (r *round) warn(format string, args ...any) {
	r.warningsMu.Lock()
	defer r.warningsMu.Unlock()
	if len(r.warnings) < maxWarnings {
		r.warnings = append(r.warnings, fmt.Sprintf("%.512s", fmt.Sprintf(format, args...)))
	}
}

// Lose implements module.Round.
func (r *round) Lose(format string, args ...any) {
	item := fmt.Sprintf(format, args...)
	r.warn("not copied: %s", item)
	r.noteLoss(item)
}

func (r *round) noteLoss(item string) {
	r.warningsMu.Lock()
	defer r.warningsMu.Unlock()
	if len(r.lost) < maxWarnings {
		r.lost = append(r.lost, fmt.Sprintf("%.512s", item))
	}
}

// tolerate turns a lasting failure of one item into a warning, and returns a transient one.
func (r *round) tolerate(err error, kind, name string) error {
	var local *api.Error
	var foreign *kerr.Error
	switch {
	case err == nil:
		return nil
	case errors.As(err, &local) && !local.Code.Retriable() && local.Code != api.CodeInternal,
		errors.As(err, &foreign) && !foreign.Retriable:
		r.warn("%s %q is not copied: %v", kind, name, err)
		return nil
	}
	return fmt.Errorf("%s %q: %w", kind, name, err)
}

// tolerateLoss is tolerate for an item without which an application would notice a switchover.
func (r *round) tolerateLoss(err error, kind, name string) error {
	transient := r.tolerate(err, kind, name)
	if err != nil && transient == nil {
		r.noteLoss(fmt.Sprintf("%s %q: %v", kind, name, err))
	}
	return transient
}

// require is tolerate for an item without which a promotion would lose or skip records.
func (r *round) require(err error, kind, name string) error {
	transient := r.tolerate(err, kind, name)
	if err != nil && transient == nil {
		r.skipped.Store(new(fmt.Sprintf("%s %q cannot be copied: %v", kind, name, err)))
	}
	return transient
}

func (r *round) run(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	_, theirs, err := r.src.topics(ctx)
	if err != nil {
		return err
	}
	peer, denied, err := r.src.inspect(ctx, mirror.InspectRequest{Topics: sortedKeys(theirs)})
	if err != nil {
		return err
	}
	if denied {
		r.warn("%v", errDenied)
		r.noteLoss("all state but records, offsets and settings: " + errDenied.Error())
	}
	r.hasPositions = len(peer.Positions) > 0
	r.shared = r.sharedCopiers(peer.Copiers)
	r.recordsOnly = len(r.shared) == 0 && peer.Upstream != nil
	clusterErr := r.copyCluster(ctx)
	if clusterErr != nil && r.link.Options.Tenants != "" { // it is unknown which tenants the source still has
		return clusterErr
	}
	topicsErr := cmp.Or(clusterErr, r.copySchemas(ctx), r.copyTopics(ctx, theirs, peer))
	var topics []*metadata.Topic
	for _, t := range r.state().MirrorTopics(r.link.Name) {
		switch {
		case !sameTopic(t, theirs):
			r.warn("topic %q was deleted or recreated at the source; its mirror is kept", t.Name)
		case !r.copiesTenant(tenancy.Of(t.Name)):
			r.Lose("the state of topic %q, because its tenant is not copied", t.Name)
		case r.final && len(t.Partitions) != len(theirs[t.Name].Partitions):
			return fmt.Errorf("topic %q has another number of partitions at the source", t.Name)
		default:
			topics = append(topics, t)
		}
	}
	matches, err := matcher(r.link.Groups, r.copiesTenant)
	if err != nil {
		return err
	}
	if len(topics) == 0 {
		return cmp.Or(topicsErr, r.runCopiers(ctx, nil, nil, matches), r.copyACLs(ctx, nil, nil))
	}
	views := r.survey(ctx, topics)
	if err := views.complete(topics); r.final && err != nil {
		return err
	}
	if r.final && peer.Pending != "" {
		return fmt.Errorf("at the source: %s", peer.Pending)
	}
	maps.DeleteFunc(views, func(_ api.TopicPartition, v leaderView) bool { return v.Status.Stopped != "" })
	groups, groupsErr := r.copyGroups(ctx, views, matches)
	r.addConsumerGroups(peer, groups)
	groups = append(groups, subscriberNames(views, peer.Positions, matches)...)
	return cmp.Or(topicsErr, groupsErr, r.copyPositions(ctx, views, peer.Positions, matches),
		r.copySubscriptions(ctx, topics, peer, matches), r.runCopiers(ctx, topics, views, matches),
		r.copyACLs(ctx, namesOf(topics), groups))
}

// sameTopic reports whether the source still has the topic that t mirrors.
func sameTopic(t *metadata.Topic, theirs sourceTopics) bool {
	other, ok := theirs[t.Name]
	return ok && (t.Mirror.SourceID == other.TopicID || t.Mirror.SourceID == [16]byte{})
}
