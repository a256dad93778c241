package acl

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// managed checks a call that carries an mq.Permission, and reports whether the call is one.
func (g guard) managed() (handled bool, err error) {
	switch g.Op {
	case ops.FindQueue, ops.DeclareQueue, ops.DeleteQueue, ops.AlterBinding, ops.Consume:
	default:
		return false, nil
	}
	p, ok := mq.PermissionOf(g.Context)
	if !ok {
		return false, nil
	}
	need := access{op: p.Operation, name: mq.Name{VHost: g.tenant().Qualify(mq.DefaultVHost), Name: p.Name}}
	if p.Topic {
		need.scope = topicsLike
	}
	// The front end's own dead-letter queue needs no permission, but one that the client has chosen does.
	if d, ok := g.Arg.(*mq.DeclareQueue); ok && d.Arguments[mq.DropTransientArgument] == nil {
		read := need
		read.op, read.implied = api.OpRead, p == mq.Permission{}
		if err := g.deadLetters(read, d.Arguments); err != nil {
			return true, err
		}
	}
	if p == (mq.Permission{}) {
		return true, nil
	}
	need.implied = p.Operation == api.OpCreate && g.may(api.OpCreate, api.ResourceCluster, api.ClusterName)
	if c, ok := g.Arg.(*mq.Consume); ok {
		return true, g.guardReceiver(c, need)
	}
	return true, g.require(g.Caller(), need)
}
