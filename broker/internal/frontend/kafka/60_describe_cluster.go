package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// DescribeCluster, versions 0 to 2. v1: endpoints of brokers or controllers (KIP-919; here only brokers have any); v2:
// fenced brokers.

const brokerEndpoints = 1

func (s *service) describeCluster(ctx context.Context, r *request, req *kmsg.DescribeClusterRequest) reply {
	if resp := s.mirrorPeer(ctx, req); resp != nil {
		return resp
	}
	resp := req.ResponseKind().(*kmsg.DescribeClusterResponse)
	if req.Version >= 1 && req.EndpointType != brokerEndpoints {
		resp.ErrorCode, resp.ErrorMessage = errUnsupportedEndpointType, text("only brokers have endpoints")
		return resp
	}
	m := s.broker.Metadata([]string{})
	brokers := toBrokers(m, r.conn.listener)
	resp.ClusterID, resp.ControllerID = m.ClusterID, s.controller(m, brokers)
	if req.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = int32(s.broker.AuthorizedOperations(api.ResourceCluster, api.ClusterName))
	}
	for _, b := range brokers {
		e := kmsg.NewDescribeClusterResponseBroker()
		e.NodeID, e.Host, e.Port, e.Rack = b.id, b.host, b.port, b.rack
		resp.Brokers = append(resp.Brokers, e)
	}
	return resp
}
