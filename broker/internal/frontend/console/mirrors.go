package console

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// mirrorView is a mirror's card on the cluster page.
type mirrorView struct {
	mirror.Status
	Summary mirror.Summary
}

// mirrors is empty if the broker cannot tell or the user may not know, so that the rest of the page still shows.
func (q *request) mirrors(ctx context.Context) (views []mirrorView) {
	if tenancy.Of(q.who.Name) != tenancy.Default {
		return nil // see storage
	}
	b, _ := q.broker.(api.Broker)
	list, _ := ops.Invoke(ctx, b, mirror.OpMirrorStatus, mirror.Admin.MirrorStatus, mirror.Ref{})
	for _, m := range list {
		v := mirrorView{Status: m}
		for _, p := range m.Partitions {
			v.Summary.Add(p)
		}
		views = append(views, v)
	}
	return views
}

var mirrorHeads = []string{"Mirror", "State", "Source", "Copies", "Partitions", "Lag", "Records behind", "Problems"}

func mirrorCells(m mirror.Status) []string {
	var summary mirror.Summary
	for _, p := range m.Partitions {
		summary.Add(p)
	}
	problems := slices.Concat([]string{m.Error, summary.Stopped.Reason, summary.Retrying.Reason}, m.Warnings)
	problems = slices.DeleteFunc(problems, func(text string) bool { return text == "" })
	if more := len(problems) - mirrorProblemsMax; more > 0 {
		problems = append(problems[:mirrorProblemsMax], "and "+countOf(more)+" more")
	}
	return []string{m.Name, m.State, m.Source.String(), copiedBy(m.Topics, m.Groups, m.ACLs, m.Options),
		countOf(len(m.Partitions)), durationOf(m.Lag), countOf(m.LagRecords), strings.Join(problems, "\n")}
}

// mirrorProblemsMax bounds the errors and warnings in a mirror's row.
const mirrorProblemsMax = 5

// copiedBy lists what a mirror copies, one kind on each line.
func copiedBy(topics, groups string, acls bool, o mirror.Options) string {
	lines := []string{"topics " + topics, "offsets of groups " + cmp.Or(groups, ".*")}
	for _, kind := range []struct {
		copied bool
		text   string
	}{
		{acls, "their ACLs"}, {o.Tenants != "", "tenants " + o.Tenants}, {o.Users, "users and all ACLs"},
		{o.Quotas, "quotas"}, {o.Settings, "cluster settings"},
	} {
		if kind.copied {
			lines = append(lines, kind.text)
		}
	}
	return strings.Join(lines, "\n")
}

func mirrorStatus(ctx context.Context, b Broker, name string) ([]mirror.Status, error) {
	return ops.Invoke(ctx, whole(b), mirror.OpMirrorStatus, mirror.Admin.MirrorStatus, mirror.Ref{Name: name})
}

func mirrorsPage(q *request) (any, string, error) {
	all, err := mirrorStatus(q.Context(), q.broker, "")
	if err != nil {
		return nil, "", err
	}
	v := &inventory{Path: "/mirrors", Noun: "mirror", Heads: mirrorHeads, Command: command("mirror", "status"),
		Hint:    "A mirror copies topics from another cluster into this one, with the same offsets.",
		Actions: []anchor{formLink("Create a mirror", "create-mirror")}}
	all, v.Pager = choose(q, all, func(m mirror.Status) string { return m.Name })
	for _, m := range all {
		v.Rows = append(v.Rows, inventoryRow{Cells: mirrorCells(m), Actions: mirrorLinks(m)})
	}
	return v, "", nil
}

func mirrorLinks(m mirror.Status) (links []anchor) {
	if m.State == mirror.Active {
		links = append(links, previewLink("Pause", "pause-mirror", "mirror", m.Name))
	}
	if isResumable(m) {
		links = append(links, previewLink("Resume", "resume-mirror", "mirror", m.Name))
	}
	if m.State != mirror.Promoted {
		links = append(links, formLink("Promote", "promote-mirror", "mirror", m.Name))
	}
	return append(links, dangerLink("Delete", "delete-mirror", "mirror", m.Name))
}

// isResumable reports whether a mirror is paused, or has stopped partitions.
func isResumable(m mirror.Status) bool {
	return m.State == mirror.Paused ||
		slices.ContainsFunc(m.Partitions, func(p mirror.PartitionStatus) bool { return p.Stopped != "" })
}
