package state

import "cmp"

// This file is the stored format of the commands and the state in mirrored.go. A change needs a feature level.

func (c *CopySession) fields(codec *Codec) {
	text(codec, &c.Link)
	outer := codec.extended
	codec.extended = true
	target(codec, &c.Session).fields(codec)
	codec.extended = outer
}

func (c *CopyGroup) fields(codec *Codec) {
	text(codec, &c.Link)
	group(codec, &c.Group)
}

func (c *CopyRetained) fields(codec *Codec) {
	text(codec, &c.Tenant)
	retained(codec, &c.Retained)
}

func (c *DropCopy) fields(codec *Codec) {
	text(codec, &c.Link)
	item(codec, &c.Item)
}

func (c *Demote) fields(codec *Codec) {
	text(codec, &c.Link)
	item(codec, &c.Item)
}

func (c *Promote) fields(codec *Codec) { text(codec, &c.Link) }

func item(c *Codec, v *Item) {
	number(c, &v.Kind)
	key(c, &v.Key)
}

// mirrorFields is the part that mirrorsFormat adds to a checkpoint.
func (s *State) mirrorFields(codec *Codec) {
	list(codec, &s.Links, text)
	mirrorMarks(codec, s.Sessions, func(x *Session) *string { return &x.Mirror })
	mirrorMarks(codec, s.Groups, func(g *Group) *string { return &g.Mirror })
}

// mirrorMarks has the link of each session or group that has one.
func mirrorMarks[T any](codec *Codec, all map[uint64]*T, mark func(*T) *string) {
	links := map[uint64]string{}
	for id, v := range all {
		if link := *mark(v); link != "" {
			links[id] = link
		}
	}
	table(codec, &links, cmp.Compare, number, text)
	if !codec.decoding {
		return
	}
	for id, link := range links {
		if all[id] == nil {
			codec.in.Fail("inconsistent state")
			return
		}
		*mark(all[id]) = link
	}
}
