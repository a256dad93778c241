// Package listnames lists the names of a cluster's objects for the completion of a shell. Each exported function is a
// cli.NameLister. Those that list the parts of an object take its name from the first argument.
package listnames

import (
	"context"
	"slices"
	"strconv"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

func namesOf[T any](objects []T, name func(T) string) (names []string) {
	for _, o := range objects {
		names = append(names, name(o))
	}
	return names
}

// Topics leaves out the internal topics.
func Topics(ctx context.Context, c *client.Client, _ []string) ([]string, error) {
	topics, err := c.Admin().ListTopics(ctx, false)
	return namesOf(topics, func(t client.TopicSummary) string { return t.Topic }), err
}

// Queues returns the names that applications use.
func Queues(ctx context.Context, c *client.Client, _ []string) ([]string, error) {
	topics, err := c.Admin().ListTopics(ctx, false)
	queues := slices.DeleteFunc(topics, func(t client.TopicSummary) bool { return !t.Queue })
	return namesOf(queues, func(t client.TopicSummary) string { return topicname.Shown(t.Topic) }), err
}

// Readers lists those of a topic.
func Readers(ctx context.Context, c *client.Client, args []string) ([]string, error) {
	if len(args) == 0 {
		return nil, nil
	}
	list, err := c.Admin().ListReaders(ctx, topicname.Stored(args[0]), "")
	return namesOf(list.Readers, func(r client.Reader) string { return r.Name }), err
}

// Groups lists the consumer groups.
func Groups(ctx context.Context, c *client.Client, _ []string) ([]string, error) {
	groups, err := c.Admin().ListGroups(ctx)
	return namesOf(groups, func(g client.GroupSummary) string { return g.Group }), err
}

// Members lists the member IDs of a group.
func Members(ctx context.Context, c *client.Client, args []string) ([]string, error) {
	if len(args) == 0 {
		return nil, nil
	}
	group, err := c.Admin().DescribeGroup(ctx, args[0])
	return namesOf(group.Members, func(m client.GroupMember) string { return m.MemberID }), err
}

// Transactions lists the transactional IDs.
func Transactions(ctx context.Context, c *client.Client, _ []string) ([]string, error) {
	list, err := c.Admin().ListTransactions(ctx)
	return namesOf(list, func(t client.TransactionDescription) string { return t.TransactionalID }), err
}

// Subjects lists those of the schema registry.
func Subjects(ctx context.Context, c *client.Client, _ []string) ([]string, error) {
	versions, err := c.Admin().ListSchemas(ctx, client.SchemaFilter{LatestOnly: true})
	return namesOf(versions, func(v client.SchemaVersion) string { return v.Subject }), err
}

// MQTTSessions lists their client IDs.
func MQTTSessions(ctx context.Context, c *client.Client, _ []string) ([]string, error) {
	sessions, err := c.Admin().ListMQTTSessions(ctx, client.MQTTSessionFilter{})
	return namesOf(sessions, func(s client.MQTTSession) string { return s.ClientID }), err
}

// Users lists those that have a password.
func Users(ctx context.Context, c *client.Client, _ []string) ([]string, error) {
	users, err := c.Admin().ListUsers(ctx)
	return namesOf(users, func(u client.User) string { return u.Name }), err
}

// Tenants lists the tenants.
func Tenants(ctx context.Context, c *client.Client, _ []string) ([]string, error) {
	tenants, err := c.Admin().ListTenants(ctx)
	return namesOf(tenants, func(t client.Tenant) string { return t.Name }), err
}

// Mirrors lists the mirrors.
func Mirrors(ctx context.Context, c *client.Client, _ []string) ([]string, error) {
	mirrors, err := c.Admin().MirrorStatus(ctx, "")
	return namesOf(mirrors, func(m client.Mirror) string { return m.Name }), err
}

// Backups lists their IDs.
func Backups(ctx context.Context, c *client.Client, _ []string) ([]string, error) {
	backups, err := c.Admin().ListBackups(ctx)
	return namesOf(backups, func(b client.Backup) string { return b.ID }), err
}

// Brokers lists their IDs.
func Brokers(ctx context.Context, c *client.Client, _ []string) ([]string, error) {
	status, err := c.Admin().Status(ctx)
	return namesOf(status.Brokers, func(b client.BrokerStatus) string { return strconv.Itoa(int(b.ID)) }), err
}
