package kafka

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/proto/feature"
)

// UpdateFeatures, versions 0 to 2 (KIP-584, KIP-1022). v1: kinds of upgrade, validation only; v2: one error for all.
// The cluster raises its features by itself as soon as all of its brokers support more, and never lowers them. So a
// request is accepted only if it asks for the version that a feature has already.

func (s *service) updateFeatures(ctx context.Context, _ *request, req *kmsg.UpdateFeaturesRequest) reply {
	resp := req.ResponseKind().(*kmsg.UpdateFeaturesResponse)
	if err := s.broker.MayAlterCluster(ctx); err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeOf(err, admin), messageOf(err)
		return resp
	}
	features := feature.KafkaAt(s.broker.Metadata([]string{}).Level)
	for _, u := range req.FeatureUpdates {
		out := kmsg.NewUpdateFeaturesResponseResult()
		out.Feature = u.Feature
		i := slices.IndexFunc(features, func(f feature.Kafka) bool { return f.Name == u.Feature })
		if i < 0 || features[i].Version != u.MaxVersionLevel {
			out.ErrorCode = errInvalidUpdateVersion
			out.ErrorMessage = text(
				fmt.Sprintf("%s cannot be set to %d: the cluster raises its features by itself when all brokers are upgraded, "+
					"and never lowers them", u.Feature, u.MaxVersionLevel))
			if resp.ErrorCode == errNone && req.Version >= 2 {
				resp.ErrorCode, resp.ErrorMessage = out.ErrorCode, out.ErrorMessage
			}
		}
		resp.Results = append(resp.Results, out)
	}
	return resp
}
