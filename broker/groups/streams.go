package groups

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/group"
	"github.com/flotilla-log/flotilla/broker/internal/streamsgroup"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// streamsGroups implements streamsgroup.Operations for the groups that this broker coordinates.
type streamsGroups struct{ g *Groups }

// StreamsOperations returns the calls of streams groups (KIP-1071). Their interface is internal to the broker.
func (g *Groups) StreamsOperations() any { return streamsgroup.Operations(streamsGroups{g}) }

func streamsOf(c *group.Coordinator) streamsgroup.Operations {
	return c.StreamsOperations().(streamsgroup.Operations)
}

// StreamsHeartbeat brings the metadata up to date for a member that joins. Kafka Streams stops when it is told that a
// source topic is missing, and the topic may just have been created through another broker.
func (s streamsGroups) StreamsHeartbeat(ctx context.Context, req streamsgroup.Heartbeat) (streamsgroup.Reply, error) {
	level, err := s.g.route.Level(feature.StreamsGroups, api.CodeCoordinatorNotAvailable)
	if err != nil {
		return streamsgroup.Reply{}, err
	}
	if level < feature.StreamsGroups {
		return streamsgroup.Reply{}, api.Errorf(api.CodeInvalidRequest, "group %q: the streams protocol (KIP-1071) is "+
			"available once all brokers are upgraded: use the classic protocol until then", req.Group)
	}
	return ask(ctx, s.g, req.Group, req,
		func(c *group.Coordinator, ctx context.Context, req streamsgroup.Heartbeat) (streamsgroup.Reply, error) {
			current := req.Generation != 0 || s.g.route.Sync(ctx)
			if !current {
				return streamsgroup.Reply{}, api.Errorf(api.CodeCoordinatorNotAvailable,
					"group %q: its coordinator cannot look up topics right now: try again shortly", req.Group)
			}
			return streamsOf(c).StreamsHeartbeat(ctx, req)
		})
}

func (s streamsGroups) DescribeStreamsGroup(ctx context.Context, name string) (streamsgroup.Description, error) {
	return ask(ctx, s.g, name, name,
		func(c *group.Coordinator, ctx context.Context, name string) (streamsgroup.Description, error) {
			return streamsOf(c).DescribeStreamsGroup(ctx, name)
		})
}

// streamsSettingsOf are those in effect for a streams group that this broker coordinates.
func (g *Groups) streamsSettingsOf(name string) group.StreamsSettings {
	s := g.route.Metadata.Latest()
	number := func(key string) int64 {
		n, _ := strconv.ParseInt(s.GroupValue(name, g.route.ID, key), 10, 64) // what is stored was checked
		return n
	}
	duration := func(key string) time.Duration { return time.Duration(number(key)) * time.Millisecond }
	session := duration(metadata.StreamsSession)
	return group.StreamsSettings{
		Session: session, Heartbeat: min(duration(metadata.StreamsHeartbeat), session/3),
		InitialDelay: duration(metadata.StreamsInitialDelay), TaskOffsetInterval: duration(metadata.StreamsOffsetInterval),
		Standbys: int32(number(metadata.StreamsStandbys)), RecoveryLag: number(metadata.StreamsRecoveryLag),
		Tags: strings.FieldsFunc(s.GroupValue(name, g.route.ID, metadata.StreamsTags),
			func(r rune) bool { return r == ',' }),
	}
}
