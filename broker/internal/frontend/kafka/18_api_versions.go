package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// ApiVersions, versions 0 to 5. v3: flexible, client software (KIP-511); v4: features may begin at version 0; v5: which
// broker of which cluster the client means to have reached (KIP-1242).
//
// The features (KIP-584) follow from the cluster's feature level, so that all brokers tell the same. Their epoch is the
// level itself: it grows whenever they change, and Java's client looks at features again only if their epoch has grown.

// unknownEpoch says that a broker does not know the cluster's features yet.
const unknownEpoch = -1

func (s *service) apiVersions(_ context.Context, r *request, req *kmsg.ApiVersionsRequest) reply {
	resp := req.ResponseKind().(*kmsg.ApiVersionsResponse)
	level := s.broker.Metadata([]string{}).Level
	if req.Version >= 3 {
		if !validSoftware(req.ClientSoftwareName) || !validSoftware(req.ClientSoftwareVersion) {
			resp.ErrorCode = errInvalidRequest
			return resp
		}
		r.conn.introduce(req.ClientSoftwareName, req.ClientSoftwareVersion)
		tellFeatures(resp, level)
	}
	if resp.ErrorCode = s.misrouted(req); resp.ErrorCode != errNone {
		r.conn.log.Debug("a client expected a different broker", "broker", req.NodeID, "cluster", orEmpty(req.ClusterID),
			"error", resp.ErrorCode)
		return resp
	}
	resp.ApiKeys = apiKeys(level)
	return resp
}

// tellFeatures fills in the features of a level. Clients take the cluster to lack all features that are not listed.
func tellFeatures(resp *kmsg.ApiVersionsResponse, level feature.Level) {
	if level == 0 {
		resp.FinalizedFeaturesEpoch = unknownEpoch
		return
	}
	resp.FinalizedFeaturesEpoch = int64(level)
	for _, f := range feature.KafkaAt(level) {
		// The lowest version is 1: responses before version 4 cannot say 0 (KAFKA-17011).
		resp.SupportedFeatures = append(resp.SupportedFeatures,
			kmsg.ApiVersionsResponseSupportedFeature{Name: f.Name, MinVersion: 1, MaxVersion: f.Version})
		resp.FinalizedFeatures = append(resp.FinalizedFeatures,
			kmsg.ApiVersionsResponseFinalizedFeature{Name: f.Name, MinVersionLevel: f.Version, MaxVersionLevel: f.Version})
	}
}

// misrouted tells a client that means another broker or cluster to begin anew from its bootstrap servers. A broker
// with an empty disk does not know its cluster yet, and checks only the broker's ID.
func (s *service) misrouted(req *kmsg.ApiVersionsRequest) int16 {
	const noNode = -1
	switch {
	case req.Version < 5 || req.ClusterID == nil && req.NodeID == noNode:
		return errNone
	case req.ClusterID == nil || req.NodeID == noNode:
		return errInvalidRequest // both, or neither
	}
	cluster := s.broker.Metadata([]string{}).ClusterID
	otherCluster := cluster != "" && *req.ClusterID != cluster
	if otherCluster || req.NodeID != int32(s.opts.Self) {
		return errRebootstrapRequired
	}
	return errNone
}

// introduce notes what the client says of itself, for ListClients, and logs it when it is new.
func (c *conn) introduce(software, version string) {
	c.mu.Lock()
	known := c.about.Software == software && c.about.Version == version
	c.about.Software, c.about.Version = software, version
	id := c.about.ID
	c.mu.Unlock()
	if !known {
		c.describe()
		c.log.Debug("a Kafka client has connected", "listener", server.ListenerLabel(c.listener), "client_id", id,
			"software", software, "version", version)
	}
}

// softwareMax is the longest name or version of client software.
const softwareMax = 256

// validSoftware is Kafka's rule for names and versions: letters, digits, '-' and '.', beginning and ending with a
// letter or a digit.
func validSoftware(s string) bool {
	if s == "" || len(s) > softwareMax {
		return false
	}
	for i := range len(s) {
		ch := s[i]
		letter := ch >= 'a' && ch <= 'z' || ch >= 'A' && ch <= 'Z' || ch >= '0' && ch <= '9'
		if !letter && (ch != '-' && ch != '.' || i == 0 || i == len(s)-1) {
			return false
		}
	}
	return true
}

// unknownAPIVersions answers an ApiVersions of a version that is too new. The answer has the oldest form and the whole
// table, so that the client can ask again.
func unknownAPIVersions() reply {
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.Version, resp.ErrorCode, resp.ApiKeys = 0, errUnsupportedVersion, apiKeys(feature.Newest)
	return resp
}
