package kafka

import (
	"context"
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
)

// mirrorPeer answers a DescribeCluster request that carries mirror.PeerTag. It returns nil for any other.
func (s *service) mirrorPeer(ctx context.Context, req *kmsg.DescribeClusterRequest) *kmsg.DescribeClusterResponse {
	var data []byte
	req.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == mirror.PeerTag {
			data = value
		}
	})
	if data == nil {
		return nil
	}
	var out mirror.PeerReply
	in, err := mirror.DecodePeerRequest(data)
	if err == nil && in.Switch != nil {
		out, err = ops.Invoke(ctx, s.broker, mirror.OpSwitchMirrorSource, mirror.Peer.SwitchMirrorSource, *in.Switch)
	} else if err == nil && in.Schemas != nil {
		out.Schemas, err = s.exportSchemas(ctx, in.Schemas)
	} else if err == nil && in.Export != nil {
		out, err = ops.Invoke(ctx, s.broker, mirror.OpExportMirrorState, mirror.Exporter.ExportMirrorState, *in.Export)
	} else if err == nil {
		out, err = ops.Invoke(ctx, s.broker, mirror.OpInspectMirrorSource, mirror.Peer.InspectMirrorSource, in.Inspect)
	}
	resp := req.ResponseKind().(*kmsg.DescribeClusterResponse)
	resp.ErrorCode, resp.ErrorMessage = codeOf(err, admin), messageOf(err)
	data, _ = json.Marshal(out) // strings and numbers always encode
	resp.UnknownTags.Set(mirror.PeerTag, data)
	return resp
}

func (s *service) exportSchemas(ctx context.Context, data []byte) ([]byte, error) {
	var req schemas.ExportRequest
	if err := json.Unmarshal(data, &req); err != nil {
		return nil, api.Errorf(api.CodeInvalidRequest, "invalid request for schemas: %v", err)
	}
	export, err := ops.Invoke(ctx, s.broker, schemas.OpExportSchemas, schemas.Exporter.ExportSchemas, req)
	if err != nil {
		return nil, err
	}
	return json.Marshal(export)
}
