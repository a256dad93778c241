package access

import (
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
)

// ask sends a request as the trial's user.
func ask[R kmsg.Response](t *trial, req kmsg.Request) R {
	resp, err := t.kafka(t.certificate).SeedBrokers()[0].Request(t.ctx, req)
	must(t.T, err)
	return resp.(R)
}

func (t *trial) wantCode(what string, got int16, want *kerr.Error) {
	t.Helper()
	if got != want.Code {
		t.Errorf("%s: %v, want %s", what, kerr.ErrorForCode(got), want.Message)
	}
}

// The expected answers are those of Kafka 4.4 with its StandardAuthorizer.
func TestKafkaRefusalsOnTopics(test *testing.T) {
	suite := plaintextSuite{auditLog: filepath.Join(test.TempDir(), "audit.log")}
	b := startSecured(test, func(cfg *broker.Config) { cfg.AuditLog = suite.auditLog })
	t := b.newTrial(test, path{}, aLog, api.OpDelete)
	t.createTopic("foreign", nil)
	denial := t.acl(api.OpDescribe, api.ResourceTopic, t.name)
	denial.Permission = api.Deny
	t.grant(denial, t.acl(api.OpDescribe, api.ResourceTopic, "missing"), t.acl(api.OpCreate, api.ResourceTopic, "new"))

	for topic, want := range map[string]*kerr.Error{
		t.name: kerr.TopicAuthorizationFailed, "missing": kerr.UnknownTopicOrPartition,
		"foreign": kerr.TopicAuthorizationFailed, "foreign-and-missing": kerr.TopicAuthorizationFailed,
	} {
		req := kmsg.NewPtrDeleteTopicsRequest()
		req.Topics = []kmsg.DeleteTopicsRequestTopic{{Topic: &topic}}
		t.wantCode("delete "+topic, ask[*kmsg.DeleteTopicsResponse](t, req).Topics[0].ErrorCode, want)
	}
	suite.audited(t, "REFUSED", "delete", "topic foreign")

	for topic, described := range map[string]bool{"new": false, t.own + "-new": true} {
		req := kmsg.NewPtrCreateTopicsRequest()
		req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: 1, ReplicationFactor: 1}}
		got := ask[*kmsg.CreateTopicsResponse](t, req).Topics[0]
		if got.ErrorCode != 0 || (got.ConfigErrorCode == 0) != described || (len(got.Configs) > 0) != described {
			t.Errorf("the user may describe the settings of %s: %t, and gets %+v", topic, described, got)
		}
	}

	moved := ask[*kmsg.AlterReplicaLogDirsResponse](t, &kmsg.AlterReplicaLogDirsRequest{
		Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{Dir: "/other",
			Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: t.own + "-new", Partitions: []int32{0}}}}}})
	t.wantCode("move a replica", moved.Topics[0].Partitions[0].ErrorCode, kerr.ClusterAuthorizationFailed)
}

func TestKafkaRefusalsOnGroupsAndTransactions(test *testing.T) {
	t := startSecured(test).newTrial(test, path{}, aLog, api.OpDescribe)
	t.revoke(t.allowance)
	t.createTopic(t.own, nil)
	t.grant(t.acl(api.OpAll, api.ResourceTransactionalID, t.own))
	must(test, t.broker.CommitOffsets(t.ctx, api.MemberRef{Group: t.own, Generation: -1},
		[]api.OffsetCommit{{TopicPartition: api.TopicPartition{Topic: t.name}}}))

	left := ask[*kmsg.LeaveGroupResponse](t,
		&kmsg.LeaveGroupRequest{Group: "foreign", Members: []kmsg.LeaveGroupRequestMember{{MemberID: "m"}}})
	t.wantCode("leave", left.ErrorCode, kerr.GroupAuthorizationFailed)

	deleted := ask[*kmsg.OffsetDeleteResponse](t, &kmsg.OffsetDeleteRequest{Group: t.own,
		Topics: []kmsg.OffsetDeleteRequestTopic{{Topic: t.name, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}}}})
	t.wantCode("delete an offset", deleted.Topics[0].Partitions[0].ErrorCode, kerr.TopicAuthorizationFailed)

	const share = "share"
	t.grant(t.acl(api.OpRead, api.ResourceGroup, share))
	sought := ask[*kmsg.AlterShareGroupOffsetsResponse](t, &kmsg.AlterShareGroupOffsetsRequest{GroupID: share,
		Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: t.name,
			Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{}}}}})
	t.wantCode("set a share offset", sought.Topics[0].Partitions[0].ErrorCode, kerr.TopicAuthorizationFailed)
	if _, err := t.broker.DescribeGroup(t.ctx, share); api.CodeOf(err) != api.CodeUnknownGroup {
		t.Errorf("after the refused request, describing its group gives %v", err)
	}

	described := ask[*kmsg.DescribeShareGroupOffsetsResponse](t, &kmsg.DescribeShareGroupOffsetsRequest{
		Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: share,
			Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: t.name, Partitions: []int32{0}}}}}})
	t.wantCode("get a share offset", described.Groups[0].Topics[0].Partitions[0].ErrorCode, kerr.TopicAuthorizationFailed)

	t.grant(t.allowance)
	added := ask[*kmsg.AddPartitionsToTxnResponse](t, &kmsg.AddPartitionsToTxnRequest{TransactionalID: t.own,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{
			{Topic: t.own, Partitions: []int32{0}}, {Topic: t.name, Partitions: []int32{0}},
		}})
	t.wantCode("add an allowed partition", added.Topics[0].Partitions[0].ErrorCode, kerr.OperationNotAttempted)
	t.wantCode("add a denied partition", added.Topics[1].Partitions[0].ErrorCode, kerr.TopicAuthorizationFailed)
}
