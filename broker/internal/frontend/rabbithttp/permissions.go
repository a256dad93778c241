package rabbithttp

import (
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
)

// permissions lists those of the user and in the virtual host that the path names, if it does.
func permissions(q *request) ([]object, error) {
	selected, err := q.selectUsers()
	out := []object{}
	for _, u := range selected {
		for _, p := range u.Account.Permissions {
			if q.vhost == "" || p.VHost == q.vhost {
				out = append(out,
					object{"user": u.Name, "vhost": p.VHost, "configure": p.Configure, "write": p.Write, "read": p.Read})
			}
		}
	}
	return out, err
}

// topicPermissions is permissions for topic permissions.
func topicPermissions(q *request) ([]object, error) {
	selected, err := q.selectUsers()
	out := []object{}
	for _, u := range selected {
		for _, p := range u.Account.Topics {
			if q.vhost == "" || p.VHost == q.vhost {
				out = append(out,
					object{"user": u.Name, "vhost": p.VHost, "exchange": p.Exchange, "write": p.Write, "read": p.Read})
			}
		}
	}
	return out, err
}

// notEmpty answers 404 in place of an empty list.
func notEmpty(items []object, err error) ([]object, error) {
	if err == nil && len(items) == 0 {
		return nil, errNotFound
	}
	return items, err
}

func getPermission(q *request) (any, error) {
	found, err := notEmpty(permissions(q))
	if err != nil {
		return nil, err
	}
	return found[0], nil
}

func getTopicPermissions(q *request) (any, error) { return notEmpty(topicPermissions(q)) }

// edit changes the account of the user in the path. get tells whether the object in the path existed.
func (q *request) edit(get handler, e account.Edit) (any, error) {
	_, missing := get(q)
	_, err := q.ChangeUser(q.ctx, mqadmin.UserChange{Name: q.PathValue("user"), Edit: e})
	return stored(missing != nil, err)
}

func putPermission(q *request) (any, error) {
	var body struct{ Configure, Write, Read *string }
	if err := q.decode(&body, 0); err != nil {
		return nil, err
	}
	if body.Configure == nil || body.Write == nil || body.Read == nil {
		return nil, badRequest("a permission needs the expressions configure, write and read")
	}
	p := account.Permission{VHost: q.vhost, Configure: *body.Configure, Write: *body.Write, Read: *body.Read}
	return q.edit(getPermission, account.Edit{Grant: []account.Permission{p}})
}

func putTopicPermission(q *request) (any, error) {
	var body struct{ Exchange, Write, Read *string }
	if err := q.decode(&body, 0); err != nil {
		return nil, err
	}
	if body.Exchange == nil || body.Write == nil || body.Read == nil {
		return nil, badRequest("a topic permission needs an exchange, and the expressions write and read")
	}
	p := account.TopicPermission{VHost: q.vhost, Exchange: *body.Exchange, Write: *body.Write, Read: *body.Read}
	return q.edit(getTopicPermissions, account.Edit{GrantTopics: []account.TopicPermission{p}})
}

func deletePermission(q *request) (any, error) {
	return done(q.ChangeUser(q.ctx, mqadmin.UserChange{Name: q.PathValue("user"), Edit: account.Edit{Revoke: q.vhost}}))
}

func deleteTopicPermissions(q *request) (any, error) {
	e := account.Edit{RevokeTopics: q.vhost}
	if exchange := q.PathValue("name"); exchange != "" {
		e.Exchange = &exchange
	}
	return done(q.ChangeUser(q.ctx, mqadmin.UserChange{Name: q.PathValue("user"), Edit: e}))
}
