package metadata

import "github.com/flotilla-log/flotilla/broker/internal/module/topicrules"

// SetShards replaces a stream's table by its next revision, and adds the partitions of Grow, if any. It is skipped if
// the stream has changed or is gone.
type SetShards struct {
	ID    [16]byte              `json:"id"`
	Table topicrules.ShardTable `json:"table"`
	Grow  GrowTopic             `json:"grow"`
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
	if t == nil || t.ID != c.ID || t.Shards == nil || t.Shards.Revision+1 != c.Table.Revision {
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

// ReshardedSince reports whether a stream has another table than in an earlier State.
func (s *State) ReshardedSince(before *State) bool {
	for name, t := range s.Streams() {
		if old := before.Topic(name); old != nil && old.ID == t.ID &&
			old.Shards.Revision != t.Shards.Revision {
			return true
		}
	}
	return false
}
