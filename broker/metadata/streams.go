package metadata

import (
	"github.com/flotilla-log/flotilla/broker/internal/module/topicrules"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// SetShards replaces a stream's table by its next revision, and adds the partitions of Grow, if any. It is skipped if
// the stream has changed or is gone.
type SetShards struct {
	ID    [16]byte              `json:"id"`
	Table topicrules.ShardTable `json:"table"`
	Grow  GrowTopic             `json:"grow"`
	// Link, if set, makes the table a copy from the source of that link, at any revision. It needs
	// feature.MirroredState.
	Link         string `json:"link,omitempty"`
	LinkRevision uint64 `json:"link_revision,omitempty"`
}

func (*SetShards) kind() string { return "set-shards" }

func (c *SetShards) check(s *State) error {
	if err := topicrules.CheckShards(s.Level, &c.Table); err != nil || len(c.Grow.Assignment) == 0 {
		return err
	}
	return c.Grow.check(s)
}

func (c *SetShards) apply(ch *change) (Result, error) {
	t := ch.s.Topic(c.Grow.Name)
	if c.Link != "" {
		if err := ch.s.CheckMirror(c.Link, c.LinkRevision); err != nil {
			return Result{}, err
		}
	}
	if t == nil || t.ID != c.ID || !c.fits(ch.s, t) {
		return Result{Skipped: 1}, nil
	}
	if len(c.Grow.Assignment) > 0 {
		if res, err := c.Grow.grow(ch); err != nil {
			return res, err
		}
	}
	ch.ownTopic(t.Name).Shards = &c.Table
	return Result{}, nil
}

// fits reports whether the command may replace a topic's table. Only its link changes that of a read-only topic.
func (c *SetShards) fits(s *State, t *Topic) bool {
	switch {
	case c.Link != "":
		return t.ReadOnly() && t.Mirror.Link == c.Link
	case t.ReadOnly() && s.Level >= feature.MirroredState:
		return false
	}
	return t.Shards != nil && t.Shards.Revision+1 == c.Table.Revision
}

// ReshardedSince reports whether a stream has another table than in an earlier State.
func (s *State) ReshardedSince(before *State) bool {
	for name, t := range s.Streams() {
		if old := before.Topic(name); old != nil && old.ID == t.ID &&
			(old.Shards == nil || old.Shards.Revision != t.Shards.Revision) {
			return true
		}
	}
	return false
}
