package kafka

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// allow|deny USER OPERATION,... TYPE [NAME] [prefixed=true] [host=ADDRESS]. The user "*" is the wildcard principal, and
// the name "@*" the wildcard resource. Clients connect from 127.0.0.1. A scenario must be exclusive if an ACL for "*"
// can change a decision in another one.
func (s *session) addACLs() []string {
	acl := kmsg.CreateACLsRequestCreation{Principal: "User:*", ResourceName: s.name(s.step.Arg(3)),
		ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral, Host: cmp.Or(s.step.Option("host"), "*")}
	if user := s.step.Arg(0); user != "*" {
		acl.Principal = "User:" + s.name(user)
	}
	if s.step.Bool("prefixed") {
		acl.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed
	}
	// The server refuses the zero values that stand for unknown words.
	acl.PermissionType, _ = kmsg.ParseACLPermissionType(s.step.Verb)
	acl.ResourceType, _ = kmsg.ParseACLResourceType(s.step.Arg(2))
	if acl.ResourceType == kmsg.ACLResourceTypeCluster {
		acl.ResourceName = "kafka-cluster"
	}
	req := kmsg.NewPtrCreateACLsRequest()
	for _, operation := range list(s.step.Arg(1)) {
		acl.Operation, _ = kmsg.ParseACLOperation(operation)
		req.Creations = append(req.Creations, acl)
		s.acls = append(s.acls, kmsg.DeleteACLsRequestFilter{ResourceType: acl.ResourceType,
			ResourceName: &acl.ResourceName, ResourcePatternType: acl.ResourcePatternType, Principal: &acl.Principal,
			Host: &acl.Host, Operation: acl.Operation, PermissionType: acl.PermissionType})
	}
	defer s.barrier()
	resp, failure := call[kmsg.Response](s, "", s.anyBroker, req)
	if failure == nil && len(errorCodes(resp)) == 0 {
		return nil
	}
	return s.answer(resp, failure)
}

// clusterRequests returns requests that change nothing, and whose responses depend on the server's brokers.
func (s *session) clusterRequests() map[string]kmsg.Request {
	topic := s.name("missing")
	return map[string]kmsg.Request{
		"DescribeLogDirs": &kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{}},
		"AlterReplicaLogDirs": &kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{Dir: "/missing",
			Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: topic, Partitions: []int32{0}}}}}},
		"ListPartitionReassignments": kmsg.NewPtrListPartitionReassignmentsRequest(),
		"AlterPartitionAssignments": &kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: longTimeout,
			Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: topic,
				Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{}}}}},
		"ElectLeaders": &kmsg.ElectLeadersRequest{TimeoutMillis: longTimeout,
			Topics: []kmsg.ElectLeadersRequestTopic{{Topic: topic, Partitions: []int32{0}}}},
		"DescribeQuorum": &kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{{
			Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}},
		"UnregisterBroker": &kmsg.UnregisterBrokerRequest{BrokerID: 99},
		"UpdateFeatures": &kmsg.UpdateFeaturesRequest{TimeoutMillis: longTimeout, ValidateOnly: true,
			FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "missing", MaxVersionLevel: 1,
				UpgradeType: 1}}},
		"WriteTxnMarkers": &kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{{ProducerID: 1,
			Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: topic, Partitions: []int32{0}}}}}},
		"ListConfigResources": &kmsg.ListConfigResourcesRequest{ResourceTypes: []int8{int8(kmsg.ConfigResourceTypeTopic)}},
		"DescribeConfigs": &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1"}}},
		"IncrementalAlterConfigs": &kmsg.IncrementalAlterConfigsRequest{ValidateOnly: true,
			Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker,
				Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "log.retention.ms",
					Value: new("1000000")}}}}},
		"DescribeCluster": &kmsg.DescribeClusterRequest{EndpointType: 1, IncludeClusterAuthorizedOperations: true},
	}
}

// decision sends each of clusterRequests. The answer says only which ones are authorized, and which operations on the
// cluster DescribeCluster reports.
func (s *session) decision() []string {
	var lines, allowed []string
	for name, req := range s.clusterRequests() {
		resp, failure := call[kmsg.Response](s, "", at(s.brokers[1]), req)
		codes := errorCodes(resp)
		if cluster, ok := resp.(*kmsg.DescribeClusterResponse); ok {
			lines = append(lines, fmt.Sprint("ClusterAuthorizedOperations=", cluster.ClusterAuthorizedOperations))
		}
		switch {
		case failure != nil:
			lines = append(lines, name+": "+failure[0])
		case slices.Contains(codes, kerr.TopicAuthorizationFailed.Code):
			lines = append(lines, name+": "+kerr.TopicAuthorizationFailed.Message)
		case !slices.Contains(codes, kerr.ClusterAuthorizationFailed.Code):
			allowed = append(allowed, name)
		}
	}
	slices.Sort(lines)
	slices.Sort(allowed)
	return append(lines, "allowed: "+strings.Join(allowed, " "))
}

// authorization generates ACLs, and requests of the user a. The names na and nb have the prefix n.
func (g *generator) authorization() (next func()) {
	g.add("secured")
	g.add("create", "na", "nb")
	g.add("produce", "na", "v")
	g.add("init", "p", "na", "old=true")
	g.add("add", "p", "na", "nb")
	g.add("add-group", "p", "na")
	g.add("add-group", "p", "nb")
	g.add("commit", "na", "na@1", "nb@0")
	for range 4 + g.IntN(8) {
		g.acl()
	}
	return func() {
		if g.IntN(6) == 0 {
			g.acl()
			return
		}
		words := strings.Fields(g.pick(guardedSteps...))
		for i, word := range words {
			words[i] = strings.NewReplacer("NAME", g.pick("na", "na", "nb"), "ANY", g.pick("na", "nb", "nc")).Replace(word)
		}
		g.add(words[0], append(words[1:], "user=a")...)
	}
}

// guardedSteps need permissions. NAME stands for an existing topic, and ANY may be a missing one.
var guardedSteps = []string{
	"metadata na nb nc IncludeTopicAuthorizedOperations=true", "metadata NAME id=true", "partitions na nb nc",
	"produce NAME v", "produce ANY v Version=12", "fetch NAME", "fetch ANY Version=12", "offset ANY -1", "trim ANY 0",
	"epoch-end ANY", "producers ANY", "create ANY ValidateOnly=true", "grow ANY Count=2 ValidateOnly=true", "delete nc",
	"configs topic ANY retention.ms", "alter topic ANY retention.ms=7200000", "replace topic ANY retention.ms=3600000",
	"coordinator na nb", "coordinator na nb CoordinatorType=1", "commit NAME na@1 nb@1", "commit NAME ANY@1 Version=8",
	"committed NAME", "committed NAME na nb", "committed NAME na nb Version=1", "uncommit na na nb",
	"describe na IncludeAuthorizedOperations=true", "groups", "delete-group nc", "heartbeat NAME m",
	"configs group NAME consumer.session.timeout.ms", "alter group NAME consumer.session.timeout.ms=50000",
	"init q nb", "init r", "transaction nb", "add p na nb", "add-group p NAME", "txn-commit p NAME na@1 nb@1",
	"produce NAME v by=p", "transactions", "acls", "scram x:1", "quotas user:x", "decision",
}

func (g *generator) acl() {
	kind := g.pick("topic", "topic", "topic", "group", "group", "transactional-id", "cluster")
	operation := g.pick("all", "all", "read", "read", "write", "describe", "create", "delete", "alter", "describe-configs",
		"alter-configs", "idempotent-write", "cluster-action")
	user, name := g.pick("a", "a", "a", "a", "b"), strings.Fields(g.pick("na", "nb", "nc", "n", "@*", "@*",
		"n prefixed=true", "n prefixed=true", "na prefixed=true", "nab prefixed=true"))
	// A permission to write to any topic lets a user call InitProducerId, also in another scenario.
	local := kind != "cluster" && name[0] != "@*" && (kind != "topic" || operation != "all" && operation != "write")
	if local && g.IntN(4) == 0 {
		user = "*"
	}
	if kind == "cluster" {
		name = nil
	}
	g.add(g.pick("allow", "allow", "allow", "deny"), slices.Concat([]string{user, operation, kind}, name,
		[]string{g.maybe(5, "host=127.0.0.1", "host=127.0.0.2", "host=127.0.0.0/24", "host=10.0.0.0/8")})...)
}
