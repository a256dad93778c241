package overview

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

// QuietMember is a member that has committed nothing for readers.NoticeAfter in some partitions with lag.
type QuietMember struct {
	What       string
	Urgent     bool
	Partitions []api.GroupOffset
	// idle is how long the member has committed in none of its partitions while records waited.
	idle time.Duration
}

// QuietMembers looks at each member's own partitions. The first member is urgent if any is.
func QuietMembers(d *api.GroupDescription, now time.Time) (list []QuietMember) {
	own := map[string][]api.GroupOffset{}
	for _, o := range d.Offsets {
		own[o.MemberID] = append(own[o.MemberID], o)
	}
	for i := range d.Members {
		if q := examineMember(&d.Members[i], own[d.Members[i].MemberID], now); q.What != "" {
			list = append(list, q)
		}
	}
	slices.SortStableFunc(list, func(x, y QuietMember) int { return cmp.Compare(y.idle, x.idle) })
	if i := slices.IndexFunc(list, func(q QuietMember) bool { return q.Urgent }); i > 0 {
		list[0], list[i] = list[i], list[0]
	}
	return list
}

// showsProgress reports whether the lag of a partition says how a member is doing. The group may have stopped reading
// the topic. Without a committed offset, the member may have begun at the end of the log, or never commit.
func showsProgress(o *api.GroupOffset) bool { return o.MemberID != "" && o.Offset >= 0 }

// unchangedFor is how long an offset has stayed the same. The time before the member had the partition does not count.
func unchangedFor(m *api.GroupMember, o *api.GroupOffset, now time.Time) time.Duration {
	changed := min(o.CommitTime, cmp.Or(o.SeenTime, o.CommitTime))
	return min(now.Sub(time.UnixMilli(changed)), now.Sub(m.Since))
}

// examineMember is never urgent about a member that commits in some partition, because most clients finish what they
// have fetched from one partition before they turn to the next.
func examineMember(m *api.GroupMember, own []api.GroupOffset, now time.Time) (q QuietMember) {
	var longest api.GroupOffset
	var waited time.Duration
	var lag, grown int64
	q.idle = math.MaxInt64
	for _, o := range own {
		lag, grown = Add(lag, o.Lag), max(grown, o.GrowthTime)
		if !showsProgress(&o) {
			continue
		}
		unchanged := unchangedFor(m, &o, now)
		quiet := min(o.LagTime, unchanged)
		if quiet >= readers.NoticeAfter {
			q.Partitions = append(q.Partitions, o)
		}
		if quiet > waited {
			longest, waited = o, quiet
		}
		q.idle = min(q.idle, unchanged)
	}
	if waited < readers.NoticeAfter {
		return q
	}
	q.idle = min(q.idle, waited)
	name := cmp.Or(m.InstanceID, m.ClientID, m.MemberID)
	who := fmt.Sprintf("%.200s at %s", name, strings.TrimPrefix(m.ClientHost, "/"))
	if q.idle < readers.NoticeAfter {
		q.What = fmt.Sprintf("%s has committed nothing in %s/%d for %s, and the lag there %s.", who,
			topicname.Shown(longest.Topic), longest.Partition, inMinutes(waited), lagOf(longest.Lag, longest.GrowthTime))
		return q
	}
	q.What = fmt.Sprintf("%s has committed nothing for %s, and the lag of its partitions %s.", who, inMinutes(q.idle),
		lagOf(lag, grown))
	q.Urgent = q.idle >= readers.UrgentAfter && now.Sub(time.UnixMilli(grown)) < readers.GrowthWindow
	return q
}

func lagOf(records, growthTime int64) string {
	if growthTime > 0 {
		return "has grown to " + humanize.Comma(records)
	}
	return "is " + humanize.Comma(records)
}
