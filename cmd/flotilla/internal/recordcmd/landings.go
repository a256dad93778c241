package recordcmd

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/replay"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

// landingsAtOnce bounds the concurrent reads of Landings.
const landingsAtOnce = 8

// Landings describes the record at the offset of each partition. sought is the time that led there, or zero. A negative
// offset has no record. The first error ends the search.
func Landings(
	ctx context.Context, admin *client.Admin, tps []client.TopicPartition, offsets map[client.TopicPartition]int64,
	sought time.Time,
) ([]replay.Landing, error) {
	landings := make([]replay.Landing, len(tps))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(landingsAtOnce)
	for i, tp := range tps {
		landings[i].TimestampMs = replay.NoTime
		if offsets[tp] >= 0 {
			g.Go(func() (err error) {
				landings[i], err = admin.DescribeLanding(ctx, tp, offsets[tp], sought)
				return err
			})
		}
	}
	return landings, g.Wait()
}

// WarnAboutLanding prints the warning of a landing, if it has one, and what follows from it.
func WarnAboutLanding(a *cli.App, tp client.TopicPartition, l replay.Landing, consequence string) {
	if l.Warning != "" {
		cli.Printf(a.Stderr, "warning: %s/%d: %s; %s\n", topicname.Shown(tp.Topic), tp.Partition, l.Warning, consequence)
	}
}
