package rabbithttp

import (
	"net/http"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
)

// bulkDeleteMax bounds the users that one request deletes.
const bulkDeleteMax = 1000

var userRoutes = []route{
	{"GET", "whoami", whoami},
	{"GET", "users", list(users)},
	{"GET", "users/without-permissions", list(usersWithoutPermissions)},
	{"POST", "users/bulk-delete", deleteUsers},
	{"GET", "users/{user}", getUser},
	{"PUT", "users/{user}", putUser},
	{"DELETE", "users/{user}", existing(getUser, deleteUser)},

	{"GET", "permissions", list(permissions)},
	{"GET", "users/{user}/permissions", list(permissions)},
	{"GET", "vhosts/{vhost}/permissions", existing(getVHost, list(permissions))},
	{"GET", "permissions/{vhost}/{user}", getPermission},
	{"PUT", "permissions/{vhost}/{user}", putPermission},
	{"DELETE", "permissions/{vhost}/{user}", existing(getPermission, deletePermission)},

	{"GET", "topic-permissions", list(topicPermissions)},
	{"GET", "users/{user}/topic-permissions", list(topicPermissions)},
	{"GET", "vhosts/{vhost}/topic-permissions", existing(getVHost, list(topicPermissions))},
	{"GET", "topic-permissions/{vhost}/{user}", getTopicPermissions},
	{"PUT", "topic-permissions/{vhost}/{user}", putTopicPermission},
	{"DELETE", "topic-permissions/{vhost}/{user}", existing(getTopicPermissions, deleteTopicPermissions)},
	{"DELETE", "topic-permissions/{vhost}/{user}/{name}", existing(getTopicPermissions, deleteTopicPermissions)},
}

// admitUser refuses a user that is managed as in RabbitMQ and has no tag for this API. ACLs need no tag.
func (q *request) admitUser() error {
	if q.who == api.Anonymous {
		return nil
	}
	me, err := q.Identify(q.ctx, "")
	if err == nil && me.HasAccount && !me.Super && !me.HasACLs && !me.Account.Has(account.Management) {
		return unauthorized("Not management user")
	}
	return err
}

// whoami gives a caller without tags the one that comes closest to its ACLs.
func whoami(q *request) (any, error) {
	me, err := q.Identify(q.ctx, q.user())
	tags := me.Account.Tags
	if len(tags) == 0 {
		tag := account.Management
		if may := q.Broker.AuthorizedOperations(api.ResourceCluster, api.ClusterName); may&(1<<api.OpAlter) != 0 {
			tag = account.Administrator
		} else if may != 0 {
			tag = account.Monitoring
		}
		tags = []string{string(tag)}
	}
	return object{"name": q.user(), "tags": tags, "is_internal_user": me.Exists()}, err
}

func userJSON(u mqadmin.User) object {
	r := u.Record()
	return object{"name": r.Name, "password_hash": r.Hash, "hashing_algorithm": r.Algorithm, "tags": r.Tags,
		"limits": r.Limits}
}

// selectUsers returns the user in the path, or else all.
func (q *request) selectUsers() ([]mqadmin.User, error) {
	if q.PathValue("user") == "" {
		return q.Users(q.ctx)
	}
	u, err := q.User(q.ctx, q.PathValue("user"))
	if err == nil && !u.Exists() {
		err = errNotFound
	}
	if err != nil {
		return nil, err
	}
	return []mqadmin.User{u}, nil
}

func users(q *request) ([]object, error) {
	selected, err := q.selectUsers()
	if err != nil {
		return nil, err
	}
	return q.withLimits(mqadmin.Map(selected, userJSON))
}

func usersWithoutPermissions(q *request) ([]object, error) {
	all, err := q.Users(q.ctx)
	out := []object{}
	for _, u := range all {
		if len(u.Account.Permissions) == 0 {
			out = append(out, userJSON(u))
		}
	}
	if err != nil {
		return nil, err
	}
	return q.withLimits(out)
}

func getUser(q *request) (any, error) { return find(q, users, q.PathValue("user")) }

func putUser(q *request) (any, error) {
	var body struct {
		mqadmin.UserRecord
		Tags *mqadmin.Tags `json:"tags"`
		// Permissions are by virtual host.
		Permissions map[string]account.Permission
	}
	if err := q.decode(&body, 0); err != nil {
		return nil, err
	}
	switch {
	case body.Tags == nil:
		return nil, badRequest("a user needs tags, which may be empty")
	case body.Password != "" && body.Hash != "":
		return nil, badRequest("give either a password or a password_hash")
	}
	limits := body.Limits.Model(mq.DefaultVHost, q.PathValue("user"))
	if err := q.checkLimits(limits); err != nil {
		return nil, err
	}
	password, err := body.NewPassword()
	if err != nil {
		return nil, err
	}
	change := mqadmin.UserChange{Name: q.PathValue("user"), Create: true, Password: password,
		Edit: account.Edit{Tags: (*[]string)(body.Tags)}}
	for vhost, p := range body.Permissions {
		p.VHost = vhost
		change.Edit.Grant = append(change.Edit.Grant, p)
	}
	created, err := q.ChangeUser(q.ctx, change)
	if err == nil {
		err = q.setLimits(limits)
	}
	return stored(created, err)
}

// stored is the outcome of a PUT of a user or a permission.
func stored(created bool, err error) (any, error) {
	switch {
	case mq.RefusalOf(err) == mq.NotFound:
		return nil, badRequest("vhost_or_user_not_found")
	case created:
		return &reply{status: http.StatusCreated}, err
	}
	return noContent, err
}

func deleteUser(q *request) (any, error) {
	return noContent, q.removeUser(q.PathValue("user"))
}

// removeUser succeeds if the user does not exist.
func (q *request) removeUser(name string) error {
	_, err := q.ChangeUser(q.ctx, mqadmin.UserChange{Name: name, Delete: true})
	if mq.RefusalOf(err) == mq.NotFound {
		return nil
	}
	return err
}

// deleteUsers stops at the first user that it cannot delete.
func deleteUsers(q *request) (any, error) {
	var body struct{ Users *[]string }
	if err := q.decode(&body, 0); err != nil {
		return nil, err
	}
	if body.Users == nil || len(*body.Users) > bulkDeleteMax {
		return nil, badRequest("give users, a list of at most %d names", bulkDeleteMax)
	}
	for _, name := range *body.Users {
		if err := q.removeUser(name); err != nil {
			return nil, err
		}
	}
	return noContent, nil
}
