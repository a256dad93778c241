package access

import (
	"fmt"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
)

// withVHosts are the listeners to which RabbitMQ's permissions apply.
var withVHosts = []string{"amqp", "rabbitmq-http", "stomp", "openwire"}

// tryPermission runs a path for a user who has all permissions in the default virtual host, in place of an ACL. They
// open queues, exchanges and JMS topics to the listeners with virtual hosts, and nothing else.
func (b *securedBroker) tryPermission(t *testing.T, group, listener string, p path, operation api.Operation) {
	applies := slices.Contains(withVHosts, listener)
	for kind, noun := range nouns {
		var run func(*trial)
		switch {
		case p.kinds&kind == 0:
			continue
		case applies && kind&anyAMQP != 0:
			run = (*trial).permissionRevoked
		case p.name == "MoveMessages with x-death": // it publishes each dead letter as an AMQP client would
			run = (*trial).permitted
		case applies && kind&(aLog|aSubscription) != 0, !applies && kind == aQueue:
			run = (*trial).permissionInVain
		default:
			continue
		}
		t.Run(fmt.Sprintf("%s/%s/%s/permission", group, p.name, noun), func(t *testing.T) {
			t.Parallel()
			run(b.newTrial(t, p, kind, operation))
		})
		if applies && kind&anyAMQP != 0 {
			t.Run(fmt.Sprintf("%s/%s/%s/permission denied", group, p.name, noun), func(t *testing.T) {
				t.Parallel()
				b.newTrial(t, p, kind, operation).permissionDenied()
			})
		}
	}
}

func (t *trial) edit(e account.Edit) {
	change := mqadmin.UserChange{Name: t.own, Create: true, Edit: e}
	must(t.T, errorOf(mqadmin.Admin{Broker: t.broker.Broker}.ChangeUser(t.ctx, change)))
}

func (t *trial) permitAll() {
	all := account.Permission{VHost: mq.DefaultVHost, Configure: ".*", Write: ".*", Read: ".*"}
	t.edit(account.Edit{Grant: []account.Permission{all}})
}

func (t *trial) permitted() {
	t.permitAll()
	t.expect(t.path.open(t), true)
}

func (t *trial) permissionRevoked() {
	t.permitAll()
	move := t.path.open(t)
	t.expect(move, true)
	t.edit(account.Edit{Revoke: mq.DefaultVHost})
	t.expectAfterwards(move, t.path.after != refused || t.path.delegated)
}

func (t *trial) permissionDenied() {
	t.permitAll()
	t.grant(t.denial)
	t.expect(t.path.open(t), false)
}

func (t *trial) permissionInVain() {
	t.permitAll()
	t.withoutPermission()
}
