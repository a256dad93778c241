package jms

import "testing"

// Close cancels the members one after the other. None may deliver meanwhile.
func TestPauseIncludesAllMembers(t *testing.T) {
	c := new(Conn)
	u := &union{members: []*Consumer{{conn: c, started: true}, {conn: c, started: true}}}
	k := &Consumer{conn: c, started: true, union: u}
	k.pause()
	for i, m := range u.members {
		if m.started {
			t.Errorf("member %d still delivers", i)
		}
	}
}
