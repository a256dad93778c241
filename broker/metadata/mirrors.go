package metadata

import (
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/proto/feature"
)

const (
	maxMirrors = 32
	// restoredEpochStep puts a restored topic's epoch above its partitions', which a backup may have saved later.
	restoredEpochStep = 1 << 20
)

// Mirror is a link that copies topics from another cluster.
type Mirror struct {
	Name string `json:"name"`
	// Revision is the index of the last SetMirror.
	Revision        uint64        `json:"revision"`
	State           string        `json:"state"`
	Source          MirrorSource  `json:"source"`
	SourceClusterID string        `json:"source_cluster_id"`
	Topics          string        `json:"topics"`
	Groups          string        `json:"groups,omitempty"`
	ACLs            bool          `json:"acls,omitempty"`
	BytesPerSecond  int64         `json:"bytes_per_second,omitempty"`
	Options         MirrorOptions `json:"options,omitzero"`
	// Attempt numbers the last switchover that this cluster began, and PeerAttempt the last that the other one began.
	Attempt     uint64 `json:"attempt,omitempty"`
	PeerAttempt uint64 `json:"peer_attempt,omitempty"`
	// Copied is ignored in SetMirror. It outlives a switchover, so that it still holds after the switch back.
	Copied MirrorCopies `json:"copied,omitzero"`
	// SealedSecrets, unless it is empty, replaces the Key and the Password of Source. See Node.OpenSource.
	SealedSecrets []byte `json:"sealed_secrets,omitempty"`
}

// MirrorSource says how to reach a link's source. Its JSON contains secrets.
type MirrorSource struct {
	Brokers            []string `json:"brokers"`
	TLS                bool     `json:"tls,omitempty"`
	CA                 string   `json:"ca,omitempty"`
	Cert               string   `json:"cert,omitempty"`
	Key                string   `json:"key,omitempty"`
	ServerName         string   `json:"server_name,omitempty"`
	InsecureSkipVerify bool     `json:"insecure_skip_verify,omitempty"`
	Mechanism          string   `json:"mechanism,omitempty"`
	User               string   `json:"user,omitempty"`
	Password           string   `json:"password,omitempty"`
}

func (s MirrorSource) String() string { return strings.Join(s.Brokers, ",") }

// WithoutSecrets removes the password, the key and the certificates.
func (s MirrorSource) WithoutSecrets() MirrorSource {
	s.CA, s.Cert, s.Key, s.Password = "", "", "", ""
	return s
}

// MirrorMode says who writes to a topic.
type MirrorMode string

// The modes.
const (
	MirrorWritable  MirrorMode = "writable"
	MirrorFollowing MirrorMode = "following"
	MirrorReadOnly  MirrorMode = "read-only"
)

// Mode is the mode of the link's topics.
func (m *Mirror) Mode() MirrorMode {
	switch m.State {
	case mirror.Promoted, mirror.Reversing:
		return MirrorWritable
	case mirror.Demoted:
		return MirrorReadOnly
	}
	return MirrorFollowing
}

// TopicMirror is the part that a topic has in a link. It outlives the link, because Epoch must never fall.
type TopicMirror struct {
	Link     string     `json:"link,omitempty"`
	Mode     MirrorMode `json:"mode"`
	Epoch    uint64     `json:"epoch"`
	SourceID [16]byte   `json:"source_id,omitzero"`
	// Upstream lists the clusters that the records pass before this one.
	Upstream []string `json:"upstream,omitempty"`
}

// Detached returns the state of a writable copy of the topic that belongs to no link. m may be nil.
func (m *TopicMirror) Detached() *TopicMirror {
	if m == nil {
		return nil
	}
	return &TopicMirror{Mode: MirrorWritable, Epoch: m.Epoch + restoredEpochStep}
}

// ReadOnly reports whether a link keeps producers from the topic.
func (t *Topic) ReadOnly() bool { return t.Mirror != nil && t.Mirror.Mode != MirrorWritable }

// MirrorTopics returns the topics of a link by name.
func (s *State) MirrorTopics(link string) (out []*Topic) {
	for _, t := range s.labelled(labelMirror(link)) {
		out = append(out, t)
	}
	return out
}

// SetMirror creates, replaces or deletes a link, and gives its topics the link's mode. Link.Revision must be that of
// the stored link, or 0 if there is none.
type SetMirror struct {
	Link   Mirror `json:"link"`
	Delete bool   `json:"delete,omitempty"`
	// Retry raises the topics' epochs, which restarts stopped partitions.
	Retry bool `json:"retry,omitempty"`
	// Adopt, unless it is nil, replaces the link's topics by these writable ones.
	Adopt []mirror.TopicPair `json:"adopt,omitzero"`
	// Repoint says that the link's new source was restored from its old one. It needs feature.MirroredState.
	Repoint bool `json:"repoint,omitempty"`
}

// MirrorTopic creates or grows a topic for a link that still has the revision.
type MirrorTopic struct {
	Revision uint64       `json:"revision"`
	Mirror   TopicMirror  `json:"mirror"`
	Create   *CreateTopic `json:"create,omitempty"`
	Grow     *GrowTopic   `json:"grow,omitempty"`
}

func (*SetMirror) kind() string   { return "set-mirror" }
func (*MirrorTopic) kind() string { return "mirror-topic" }

func (c *SetMirror) check(s *State) error {
	switch {
	case s.Level < feature.Mirroring:
		return api.Errorf(api.CodePolicyViolation,
			"mirrors need feature level %d and the cluster has %d: upgrade all brokers first", feature.Mirroring, s.Level)
	case s.Mirrors[c.Link.Name] == nil && len(s.Mirrors) >= maxMirrors:
		return api.Errorf(api.CodePolicyViolation, "the limit of %d mirrors is reached", maxMirrors)
	case c.Repoint:
		return needsMirroredState(s, "pointing a mirror at a restored source")
	case c.Link.Options != MirrorOptions{}:
		return needsMirroredState(s, "copying tenants, users, quotas or cluster settings")
	}
	return nil
}

// CheckMirror fails unless a link has the revision. A missing link has revision 0.
func (s *State) CheckMirror(name string, revision uint64) error {
	if m := s.Mirrors[name]; m == nil && revision != 0 || m != nil && m.Revision != revision {
		return api.Errorf(api.CodePolicyViolation, "mirror %q was changed by another request: check its status", name)
	}
	return nil
}

func (c *SetMirror) apply(ch *change) (Result, error) {
	m := c.Link
	if err := ch.s.CheckMirror(m.Name, m.Revision); err != nil {
		return Result{}, err
	}
	if c.Delete || c.Adopt != nil {
		if err := ch.replaceMirrorTopics(&m, c.Adopt); err != nil {
			return Result{}, err
		}
	}
	ch.s.Mirrors, ch.dirty = cloneMap(ch.s.Mirrors), true
	if c.Delete {
		delete(ch.s.Mirrors, m.Name)
		return Result{}, nil
	}
	if m.State == mirror.Promoted {
		m.Source, m.SealedSecrets = m.Source.WithoutSecrets(), nil
	}
	m.Copied = MirrorCopies{}
	if old := ch.s.Mirrors[m.Name]; old != nil && old.SourceClusterID == m.SourceClusterID {
		m.Copied = old.Copied
	} else if old != nil && c.Repoint {
		m.Copied = old.Copied
		ch.repoint(m.Name, old.SourceClusterID, m.SourceClusterID)
	}
	m.Revision, ch.s.Mirrors[m.Name] = ch.index, &m
	topics := keysOf(ch.old.labelled(labelMirror(m.Name)))
	if c.Adopt != nil { // the index does not have them yet
		topics = nil
		for _, p := range c.Adopt {
			topics = append(topics, p.Name)
		}
		slices.Sort(topics)
	}
	for _, name := range slices.Compact(topics) {
		t := ch.s.Topic(name)
		if next := *t.Mirror; c.Retry || next.Mode != m.Mode() {
			next.Mode, next.Epoch = m.Mode(), next.Epoch+1
			ch.ownTopic(t.Name).Mirror = &next
		}
	}
	return Result{}, nil
}

func (ch *change) replaceMirrorTopics(m *Mirror, pairs []mirror.TopicPair) error {
	for _, t := range ch.s.MirrorTopics(m.Name) {
		if t.ReadOnly() {
			return api.Errorf(api.CodePolicyViolation,
				"mirror %q has read-only topics, including %q: promote it, or pause it and delete them", m.Name, t.Name)
		}
		ch.ownTopic(t.Name).Mirror = &TopicMirror{Mode: MirrorWritable, Epoch: t.Mirror.Epoch}
	}
	for _, p := range pairs {
		t := ch.s.Topic(p.Name)
		if t == nil || t.ID != p.SourceID || t.Internal {
			return api.Errorf(api.CodePolicyViolation, "topic %q was deleted or recreated", p.Name)
		}
		if t.ReadOnly() {
			return api.Errorf(api.CodePolicyViolation, "topic %q belongs to mirror %q", p.Name, t.Mirror.Link)
		}
		next := &TopicMirror{Link: m.Name, Mode: MirrorWritable, SourceID: p.TargetID, Upstream: []string{m.SourceClusterID}}
		if t.Mirror != nil {
			next.Epoch = t.Mirror.Epoch
		}
		ch.ownTopic(t.Name).Mirror = next
	}
	return nil
}

func (c *MirrorTopic) check(s *State) error {
	switch {
	case c.Create != nil:
		return c.Create.check(s)
	case c.Grow != nil:
		return c.Grow.check(s)
	}
	return nil
}

func (c *MirrorTopic) apply(ch *change) (Result, error) {
	switch err := ch.s.CheckMirror(c.Mirror.Link, c.Revision); {
	case err != nil:
		return Result{}, err
	case c.Grow != nil:
		return c.Grow.grow(ch)
	case c.Create == nil:
		return Result{}, api.Errorf(api.CodeInvalidRequest, "the command names no topic")
	}
	if res, err := c.Create.apply(ch); err != nil || ch.old.Topic(c.Create.Name) != nil {
		return res, err
	}
	m := c.Mirror
	m.Mode, m.Epoch = MirrorFollowing, 1
	ch.s.Topic(c.Create.Name).Mirror = &m
	return Result{}, nil
}

// pauseMirrors prepares the unpublished State of a backup, so that the restored cluster contacts no other by itself.
func (s *State) pauseMirrors(revision uint64) {
	for _, m := range s.Mirrors {
		m.Revision = revision
		switch m.Mode() {
		case MirrorFollowing:
			m.State = mirror.Paused
		case MirrorWritable:
			m.State, m.SealedSecrets = mirror.Promoted, nil
		}
	}
	for _, t := range s.AllTopics() {
		if t.Mirror != nil {
			t.Mirror.Epoch += restoredEpochStep
		}
	}
}
