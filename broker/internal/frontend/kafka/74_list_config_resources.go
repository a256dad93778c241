package kafka

import (
	"context"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ListConfigResources, versions 0 to 1. v0: client metrics only (KIP-714), which Flotilla does not collect, so there
// are none; v1: everything that has settings (KIP-1142).

func (s *service) listConfigResources(ctx context.Context, _ *request, req *kmsg.ListConfigResourcesRequest) reply {
	resp := req.ResponseKind().(*kmsg.ListConfigResourcesResponse)
	groups, err := s.broker.GroupsWithSettings(ctx)
	if resp.ErrorCode = codeOf(err, admin); err != nil || req.Version < 1 {
		return resp
	}
	add := func(kind kmsg.ConfigResourceType, names []string) {
		if len(req.ResourceTypes) > 0 && !slices.Contains(req.ResourceTypes, int8(kind)) {
			return
		}
		for _, name := range names {
			r := kmsg.NewListConfigResourcesResponseConfigResource()
			r.Name, r.Type = name, int8(kind)
			resp.ConfigResources = append(resp.ConfigResources, r)
		}
	}
	m, _ := s.current(ctx, nil)
	var topics, brokers []string
	for _, t := range m.Topics {
		topics = append(topics, t.Name)
	}
	for _, b := range m.Brokers {
		brokers = append(brokers, strconv.Itoa(int(b.ID)))
	}
	slices.Sort(topics)
	add(kmsg.ConfigResourceTypeTopic, topics)
	add(kmsg.ConfigResourceTypeBroker, brokers)
	add(kmsg.ConfigResourceTypeGroupConfig, groups)
	return resp
}
