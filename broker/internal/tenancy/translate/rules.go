package translate

import "github.com/flotilla-log/flotilla/broker/internal/ops"

// rule says what happens when a tenant's user calls an operation. Errors are always translated.
type rule uint8

// refuse is also the rule of an operation that is missing from the table.
const refuse rule = 0

const (
	arg    rule = 1 << iota // translate the first argument
	arg2                    // translate the second argument
	result                  // translate the result, and remove what belongs to other tenants
	pass                    // the call names nothing that is stored
	answer                  // the interceptor supplies the result
	scope                   // the context carries the tenant, and names stay as they are
)

var rules = map[*ops.Op]rule{
	// Records.
	ops.Append:             arg,
	ops.AppendAsync:        arg,
	ops.AppendAnywhere:     arg,
	ops.ListOffset:         arg,
	ops.ListOffsetAnywhere: arg,
	ops.DeleteRecords:      arg,
	ops.Producers:          arg,
	ops.Fetch:              arg | result,
	ops.FetchAnywhere:      arg | result,
	ops.InitProducer:       pass,
	ops.ReadKey:            arg,
	ops.AppendKey:          arg,

	// Topics.
	ops.CreateTopic:          arg | result,
	ops.AlterTopic:           arg | result,
	ops.CreatePartitions:     arg | result,
	ops.DescribeTopic:        arg | result,
	ops.TopicSettings:        arg | result,
	ops.Metadata:             arg | result,
	ops.DescribeLoad:         arg,
	ops.DescribeStream:       arg,
	ops.AlterStream:          arg,
	ops.DeleteTopic:          arg,
	ops.DescribeTopicStorage: arg,
	ops.PageTopics:           arg | result,
	ops.ListTopics:           result,
	ops.TopicName:            result,

	// Queues and subscriptions.
	ops.SendMessages:         arg | result,
	ops.SettleMessages:       arg | result,
	ops.ReceiveMessages:      arg | result,
	ops.ReceiveShared:        arg | result,
	ops.BrowseMessages:       arg | result,
	ops.DescribeQueue:        arg | result,
	ops.ListSubscribers:      arg | result,
	ops.DescribeSubscription: arg | result,
	ops.SharePositions:       arg | result,
	ops.DescribeLocks:        arg,
	ops.CountMessages:        arg,
	ops.PurgeQueue:           arg,
	ops.DropSubscription:     arg,
	ops.SeekQueue:            arg | arg2,
	ops.SeekShareGroup:       arg | arg2,
	ops.PageSubscriptions:    arg | result,
	ops.ListQueues:           result,
	ops.ListSubscriptions:    result,

	// Groups. Patterns and the bytes of the classic protocol keep the tenant's names: the coordinator resolves them.
	ops.FindCoordinator:    arg,
	ops.JoinGroup:          arg,
	ops.SyncGroup:          arg,
	ops.Heartbeat:          arg,
	ops.CheckMember:        arg,
	ops.LeaveGroup:         arg,
	ops.DeleteGroup:        arg,
	ops.AlterGroup:         arg,
	ops.JoinAndSync:        arg | result,
	ops.ConsumerHeartbeat:  arg | result,
	ops.DescribeGroup:      arg | result,
	ops.ResetOffsets:       arg | result,
	ops.GroupSettings:      arg | result,
	ops.CommitOffsets:      arg | arg2,
	ops.FetchOffsets:       arg | arg2 | result,
	ops.DeleteOffsets:      arg | arg2 | result,
	ops.ListGroups:         result,
	ops.ListGroupsHere:     result,
	ops.GroupsWithSettings: result,

	// Transactions.
	ops.FindTransactionCoordinator: arg,
	ops.InitTransactions:           arg,
	ops.CommitTransactionOffsets:   arg,
	ops.EndTransaction:             arg,
	ops.AbortTransaction:           arg,
	ops.WriteMarker:                arg,
	ops.AddPartitions:              arg | arg2,
	ops.AddGroup:                   arg | arg2,
	ops.DescribeTransaction:        arg | result,
	ops.ListTransactions:           result,
	ops.ListTransactionsHere:       result,

	// Exchanges and connections. Package acl lets a tenant close only its own connections.
	ops.OpenConnection:   arg,
	ops.DeleteQueue:      arg,
	ops.DeclareExchange:  arg,
	ops.DeleteExchange:   arg,
	ops.AlterBinding:     arg,
	ops.AlterVHost:       arg,
	ops.AlterPolicy:      arg,
	ops.Publish:          arg,
	ops.CommitMessages:   arg,
	ops.PurgeReady:       arg,
	ops.ListConnections:  arg | result,
	ops.DeclareQueue:     arg | result,
	ops.DescribeTopology: arg | result,
	ops.QueueStatuses:    arg | result,
	ops.Consume:          arg | result,
	ops.BrowseQueue:      arg,
	ops.GetMessage:       arg | result,
	ops.FindQueue:        arg | result,
	ops.CloseConnection:  pass,
	ops.CheckDefinition:  pass,

	// Users and ACLs. Package acl matches filters within the caller's tenant.
	ops.DescribeUsers:        arg | result,
	ops.CreateACLs:           arg | result,
	ops.AlterUser:            arg,
	ops.IsSuperUser:          arg,
	ops.DescribeACLs:         result,
	ops.DeleteACLs:           result,
	ops.AuthorizedOperations: arg2,

	// The cluster.
	ops.Status:           answer,
	ops.DescribeQuotas:   answer,
	ops.History:          arg | result,
	ops.Reassignments:    arg | result,
	ops.LogDir:           result,
	ops.ListClients:      pass,
	ops.Throttled:        pass,
	ops.Busy:             pass,
	ops.AutoCreateTopics: pass,
	ops.MetadataChanged:  pass,
	ops.SyncMetadata:     pass,
	ops.AwaitCurrent:     pass,
	ops.Quorum:           refuse,
	ops.Diagnose:         refuse,
	ops.ListHotTopics:    refuse,
	ops.MayAlterCluster:  pass, // changes nothing; imports of definitions ask it
	ops.BrokerSettings:   refuse,
	ops.AlterBroker:      refuse,
	ops.ElectLeaders:     refuse,
	ops.Reassign:         refuse,
	ops.Rebalance:        refuse,
	ops.Decommission:     refuse,
	ops.Recommission:     refuse,
	ops.AlterQuotas:      refuse,

	// Schemas.
	ops.ExportSchemas:     scope,
	ops.RegisterSchema:    scope,
	ops.LookupSchema:      scope,
	ops.CheckSchema:       scope,
	ops.GetSchema:         scope,
	ops.GetSchemaVersion:  scope,
	ops.SchemaReferrers:   scope,
	ops.ListSubjects:      scope,
	ops.ListSchemas:       scope,
	ops.DeleteSchemas:     scope,
	ops.SchemaConfig:      scope,
	ops.AlterSchemaConfig: scope,

	// MQTT.
	ops.ConnectMQTT:        scope,
	ops.PublishMQTT:        scope,
	ops.DeliverMQTT:        scope,
	ops.ListMQTTSessions:   scope,
	ops.DeleteMQTTSessions: scope,

	// Pulsar. Subscriptions are stored and listed without the prefix.
	ops.SubscribePulsar:         arg,
	ops.ConsumePulsar:           arg,
	ops.ProducePulsar:           arg,
	ops.AlterPulsarSubscription: arg,
	ops.DescribePulsarTopic:     arg,

	// Tenants.
	ops.CreateTenant: refuse,
	ops.ListTenants:  refuse,
	ops.AlterTenant:  refuse,
	ops.DeleteTenant: refuse,

	ops.AlterNamespace: scope,

	// Backups and the object store.
	ops.CreateBackup:    refuse,
	ops.ListBackups:     refuse,
	ops.VerifyBackup:    refuse,
	ops.DeleteBackup:    refuse,
	ops.RestoreTopic:    refuse,
	ops.ResumeRetention: refuse,
	ops.TakeOwnership:   refuse,
	ops.DescribeStorage: refuse,

	// Mirrors.
	ops.CreateMirror:  refuse,
	ops.MirrorStatus:  refuse,
	ops.PauseMirror:   refuse,
	ops.ResumeMirror:  refuse,
	ops.PromoteMirror: refuse,
	ops.DeleteMirror:  refuse,

	ops.InspectMirrorSource: refuse,
	ops.SwitchMirrorSource:  refuse,
}
