package links

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/mirror/source"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

const (
	maxPatternBytes = 1024
	maxIDBytes      = 256
	maxSourceBytes  = 64 << 10
	// contactTimeout bounds the first contact with a source.
	contactTimeout = 10 * time.Second
)

var validName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

// newLink validates a request.
func newLink(req mirror.CreateRequest) (*metadata.Mirror, error) {
	s := req.Source
	switch {
	case !validName.MatchString(req.Name):
		return nil, invalid("a mirror's name has 1 to 64 letters, digits, '.', '_' or '-', and begins with a letter or digit")
	case req.Topics == "":
		return nil, invalid("a mirror needs a topic pattern")
	case (req.Options.Users || req.Options.Tenants != "") && s.User != "" && !s.TLS:
		return nil, invalid("copying users or tenants needs TLS, because their credentials cross the link")
	case req.BytesPerSecond < 0:
		return nil, invalid("the bandwidth limit must not be negative")
	case len(s.String()+s.CA+s.Cert+s.Key+s.ServerName+s.Mechanism+s.User+s.Password) > maxSourceBytes:
		return nil, invalid("the options of a source have at most %d bytes", maxSourceBytes)
	}
	if err := source.Config(s).Validate(); err != nil {
		return nil, invalid("%v", err)
	}
	_, topicsErr := compile(req.Topics)
	_, groupsErr := compile(req.Groups)
	_, tenantsErr := compile(req.Options.Tenants)
	return &metadata.Mirror{Name: req.Name, Source: metadata.MirrorSource(s), Topics: req.Topics, Groups: req.Groups,
		ACLs: req.ACLs, BytesPerSecond: req.BytesPerSecond, Options: metadata.MirrorOptions(req.Options),
	}, cmp.Or(topicsErr, groupsErr, tenantsErr)
}

// CreateMirror implements mirror.Admin.
func (e *Engine) CreateMirror(ctx context.Context, req mirror.CreateRequest) (none mirror.Status, _ error) {
	m, err := newLink(req)
	if err != nil {
		return none, err
	}
	s, err := e.route.UpToDate(ctx)
	if err != nil {
		return none, err
	}
	if old := s.Mirrors[m.Name]; old != nil {
		return e.replace(ctx, old, m)
	}
	found, err := e.probe(ctx, m, true)
	if err != nil {
		return none, err
	}
	m.SourceClusterID = found.id
	if m, err = e.store(ctx, mirror.Active, metadata.SetMirror{Link: *m}); err != nil {
		return none, err
	}
	// The link exists even if its first round fails or takes long. The status says so.
	first, cancel := context.WithTimeout(ctx, e.route.CallTimeout)
	defer cancel()
	_ = retry(first, func() error {
		_, err := e.askController(first, m, syncNow)
		return err
	})
	return e.status(ctx, m), nil
}

// replace changes the options of a paused link. The link keeps its topics, and its source unless that was restored.
func (e *Engine) replace(ctx context.Context, old, m *metadata.Mirror) (none mirror.Status, err error) {
	if old.State != mirror.Paused || old.Topics != m.Topics {
		return none, invalid("mirror %q already exists: to change its options, pause it and keep its topic pattern", m.Name)
	}
	if old.Options.Tenants != m.Options.Tenants {
		if err := keepsTenants(m, e.state().MirrorTopics(m.Name)); err != nil {
			return none, err
		}
	}
	id, err := e.probeSuccessor(ctx, old, m)
	if err != nil {
		return none, err
	}
	m.Revision, m.SourceClusterID = old.Revision, id
	if id == old.SourceClusterID { // a restored cluster numbers its attempts anew
		m.PeerAttempt = old.PeerAttempt
	}
	cmd := metadata.SetMirror{Link: *m, Repoint: id != old.SourceClusterID}
	if m, err = e.store(ctx, mirror.Paused, cmd); err != nil {
		return none, err
	}
	return e.status(ctx, m), nil
}

// keepsTenants refuses a pattern for tenants that leaves out a mirrored topic.
func keepsTenants(m *metadata.Mirror, topics []*metadata.Topic) error {
	covers := m.Options.TenantMatcher()
	for _, t := range topics {
		if k := tenancy.Of(t.Name); !covers(k) {
			return invalid("mirror %q has topics of tenant %q: keep it in the pattern, or delete it here", m.Name, k.Name())
		}
	}
	return nil
}

// contact is what the first contact with a source has found.
type contact struct {
	id     string
	topics sourceTopics
	reply  mirror.PeerReply // empty unless loops are refused
}

// probe contacts a link's source.
func (e *Engine) probe(ctx context.Context, m *metadata.Mirror, refuseLoops bool) (found contact, _ error) {
	ctx, cancel := context.WithTimeout(ctx, contactTimeout)
	defer cancel()
	r, err := e.connect(m)
	if err != nil {
		return found, err
	}
	defer r.Close()
	found.id, found.topics, err = r.topics(ctx)
	if err == nil && refuseLoops {
		found.reply, _, err = r.inspect(ctx, mirror.InspectRequest{Topics: sortedKeys(found.topics), Lineage: true})
	}
	if err != nil {
		return found, refused("%v", err)
	}
	self := e.state().ClusterID
	if found.id == self {
		return found, refused("the mirror would form a loop: %s belongs to this cluster", m.Source)
	}
	for _, name := range sortedKeys(found.reply.Upstream) {
		if slices.Contains(found.reply.Upstream[name], self) {
			return found, refused("the mirror would form a loop: the source's topic %q is a mirror of this cluster's", name)
		}
	}
	return found, nil
}

func (e *Engine) find(ctx context.Context, name string) (*metadata.Mirror, error) {
	s, err := e.route.UpToDate(ctx)
	if err != nil {
		return nil, err
	}
	if s.Mirrors[name] == nil {
		return nil, invalid("there is no mirror %.64q", name)
	}
	return s.Mirrors[name], nil
}

// store gives a link a state, unless another request has changed the link, and returns its new revision.
func (e *Engine) store(ctx context.Context, state string, cmd metadata.SetMirror) (*metadata.Mirror, error) {
	cmd.Link.State, cmd.Link.Copied = state, metadata.MirrorCopies{}
	old := e.state().Mirrors[cmd.Link.Name]
	if old != nil && old.Revision == cmd.Link.Revision && len(cmd.Link.SealedSecrets) > 0 {
		// A rotation keeps the revision, so the copy that a long switchover holds may be under a deleted key.
		cmd.Link.SealedSecrets = old.SealedSecrets
	}
	if err := e.route.Change(ctx, &cmd); err != nil {
		return nil, err
	}
	e.route.Logger.Info("mirror changed", "mirror", cmd.Link.Name, "state", state)
	m, err := e.find(ctx, cmd.Link.Name)
	if err == nil && (m.State != state || m.Attempt != cmd.Link.Attempt || m.PeerAttempt != cmd.Link.PeerAttempt) {
		return nil, wrongState(m)
	}
	return m, err
}

var nextSteps = map[string]string{
	mirror.Active:    "no switchover is in progress",
	mirror.Paused:    "resume it first, or force the promotion",
	mirror.Draining:  "repeat or cancel the switchover",
	mirror.Canceling: "repeat the cancellation",
	mirror.Reversing: "its topics are writable; repeat the switchover, or force the promotion if the source is gone",
	mirror.Demoted:   "repeat or cancel the switchover on the other cluster, or force the promotion if that is gone",
	mirror.Promoted:  "it can only be deleted",
}

func wrongState(m *metadata.Mirror) error {
	return refused("mirror %q is %s: %s", m.Name, m.State, nextSteps[m.State])
}

func inState(m *metadata.Mirror, states ...string) error {
	if !slices.Contains(states, m.State) {
		return wrongState(m)
	}
	return nil
}

// PauseMirror implements mirror.Admin.
func (e *Engine) PauseMirror(ctx context.Context, ref mirror.Ref) (mirror.Status, error) {
	return e.pauseOrResume(ctx, ref.Name, mirror.Paused)
}

// ResumeMirror implements mirror.Admin.
func (e *Engine) ResumeMirror(ctx context.Context, ref mirror.Ref) (mirror.Status, error) {
	return e.pauseOrResume(ctx, ref.Name, mirror.Active)
}

func (e *Engine) pauseOrResume(ctx context.Context, name, state string) (none mirror.Status, _ error) {
	m, err := e.find(ctx, name)
	if err != nil {
		return none, err
	}
	if err := inState(m, mirror.Active, mirror.Paused); err != nil {
		return none, err
	}
	if m, err = e.store(ctx, state, metadata.SetMirror{Link: *m, Retry: state == mirror.Active}); err != nil {
		return none, err
	}
	return e.status(ctx, m), nil
}

// DeleteMirror implements mirror.Admin.
func (e *Engine) DeleteMirror(ctx context.Context, ref mirror.Ref) (none mirror.Status, _ error) {
	m, err := e.find(ctx, ref.Name)
	if err != nil {
		return none, err
	}
	if err := inState(m, mirror.Active, mirror.Paused, mirror.Promoted); err != nil {
		return none, err
	}
	cmd := &metadata.SetMirror{Link: metadata.Mirror{Name: m.Name, Revision: m.Revision}, Delete: true}
	return describe(m), e.route.Change(ctx, cmd)
}
