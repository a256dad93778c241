package kafka

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// ListGroups, versions 0 to 5. v3: flexible; v4: filter by state (KIP-518); v5: filter by type (KIP-848). Each broker
// lists the groups that it coordinates: clients ask all of them.

func (s *service) listGroups(ctx context.Context, _ *request, req *kmsg.ListGroupsRequest) reply {
	resp := req.ResponseKind().(*kmsg.ListGroupsResponse)
	groups, err := s.broker.ListGroupsHere(ctx)
	if err != nil {
		resp.ErrorCode = codeOf(err, group)
		if api.CodeOf(err).Retriable() {
			resp.ErrorCode = errCoordinatorLoading // Java's client does not try again after NOT_COORDINATOR
		}
		return resp
	}
	for _, g := range groups {
		if !among(req.StatesFilter, g.State) || !among(req.TypesFilter, g.Type) {
			continue
		}
		out := kmsg.NewListGroupsResponseGroup()
		out.Group, out.ProtocolType, out.GroupState, out.GroupType = g.Group, g.ProtocolType, g.State, g.Type
		if out.Group == unnamedGroup {
			out.Group = ""
		}
		resp.Groups = append(resp.Groups, out)
	}
	return resp
}

// typeConsumer is the type of groups in the newer protocol.
const typeConsumer = "consumer"

// among is true without a filter. Kafka does not care for case.
func among(filter []string, value string) bool {
	return len(filter) == 0 || slices.ContainsFunc(filter, func(f string) bool { return strings.EqualFold(f, value) })
}
