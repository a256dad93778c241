package console

import (
	"context"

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
