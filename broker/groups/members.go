package groups

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/group"
)

// membersNamed bounds the members that an error names.
const membersNamed = 5

// session has durations instead of times, because the clocks of two brokers may differ.
type session struct {
	MemberID     string
	Silent, Left time.Duration
}

// quietestSessions returns the sessions of the members that have been silent for longest.
func quietestSessions(c *group.Coordinator, d *api.GroupDescription) (list []session) {
	for _, m := range d.Members {
		if silent, left, ok := c.Session(d.Group, m.MemberID); ok {
			list = append(list, session{m.MemberID, silent, left})
		}
	}
	slices.SortStableFunc(list, func(x, y session) int { return cmp.Compare(y.Silent, x.Silent) })
	return list[:min(len(list), membersNamed)]
}

// refuseMembers is the error of a reset that members block. A coordinator of an earlier release reports no sessions.
func refuseMembers(r *adminReply) error {
	var sessions strings.Builder
	for _, s := range r.Sessions {
		fmt.Fprintf(&sessions, "Member %.300q has been silent for %s, and expires in %s (%s) if it stays silent. ",
			s.MemberID, s.Silent.Round(time.Second), s.Left.Round(time.Second),
			time.Now().Add(s.Left).UTC().Format(time.RFC3339))
	}
	return api.Errorf(api.CodeGroupNotEmpty, "group %q has members (%d): stop them before its offsets are reset. "+
		"%sTo remove a dead member now, run 'flotilla group delete-member GROUP MEMBER'",
		r.Description.Group, len(r.Description.Members), sessions.String())
}
