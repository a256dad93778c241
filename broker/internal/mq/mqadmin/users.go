package mqadmin

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Users manages users with their RabbitMQ tags and permissions.
type Users interface {
	// ListUsers lists the users of the tenant in the context, by name. Given a name, it returns exactly one User, which
	// need not exist.
	ListUsers(ctx context.Context, name string) ([]User, error)
	// Identify describes the caller from this broker's metadata. The name counts only on a broker without ACLs.
	Identify(ctx context.Context, name string) (Identity, error)
	// ChangeUser applies all of a change or nothing. It refuses with mq.NotFound if the user or a virtual host is missing.
	ChangeUser(context.Context, UserChange) (created bool, _ error)
}

// User is a user that has a password, an account or both.
type User struct {
	Name    string
	Account account.Account
	// HasAccount is false for a user that was never changed through Users.
	HasAccount bool
	Password   PasswordKind
	// Super says that the name needs no ACLs, and HasACLs that an ACL allows it something. Only the result for one name
	// has HasACLs.
	Super, HasACLs bool
}

// PasswordKind says how the password of a user was given.
type PasswordKind uint8

// The kinds of password.
const (
	NoPassword     PasswordKind = iota
	PlainPassword               // as text, or as a SHA-256 hash
	SHA512Password              // as a SHA-512 hash
)

// Exists reports whether the cluster stores anything for the user.
func (u User) Exists() bool { return u.HasAccount || u.Password != NoPassword }

// Impersonates reports whether the user may publish with the user-id of another. No other tag includes this one.
func (u User) Impersonates() bool { return slices.Contains(u.Account.Tags, "impersonator") }

// Translate implements tenancy.Translatable.
func (u *User) Translate(t *tenancy.Translator) { t.Name(&u.Name) }

// Identity is the caller.
type Identity struct {
	User
	ListsUsers bool // ListUsers would not refuse it
}

// UserChange creates, changes or deletes a user.
type UserChange struct {
	Name string
	// Without Create, the user must exist. Delete removes its password, tags, permissions and limits, but no ACLs.
	Create, Delete bool
	// Password, unless it is nil, replaces the password. Its zero value leaves the user without one.
	Password *Password
	Edit     account.Edit
	// ByTag says that only the tag administrator allows the change. The authorizer sets it.
	ByTag bool
	// Recheck, unless it is nil, repeats the authorisation once the metadata is current. The authorizer sets it.
	Recheck func() error
}

// Password is a password as text, or else RabbitMQ's hash of it.
type Password struct{ Text, Hash, Algorithm string }

// Translate implements tenancy.Translatable.
func (c *UserChange) Translate(t *tenancy.Translator) { t.Name(&c.Name) }

// reservedNames stand for other users in ACLs.
var reservedNames = []string{"*", api.Anonymous.Name}

const reservedNameRefusal = "this name stands for other users in ACLs"

// Check validates a change of a user that has an account, which may be empty. CodeInvalidRequest.
func (c UserChange) Check(current account.Account) error {
	if c.Delete {
		return nil
	}
	if slices.Contains(reservedNames, tenancy.Local(c.Name)) {
		return invalid(reservedNameRefusal)
	}
	next := current.With(c.Edit)
	if err := next.Check(); err != nil {
		return invalid("%v", err)
	}
	return nil
}

// Users lists the users of the caller's tenant.
func (a Admin) Users(ctx context.Context) ([]User, error) {
	return Retry(ctx, a, OpListUsers, Users.ListUsers, "")
}

// User describes one user, which need not exist.
func (a Admin) User(ctx context.Context, name string) (User, error) {
	list, err := Retry(ctx, a, OpListUsers, Users.ListUsers, name)
	if err != nil || len(list) != 1 {
		return User{}, err
	}
	return list[0], nil
}

// Identify describes the caller. claimed is the name that the caller has given to a broker without authentication.
func (a Admin) Identify(ctx context.Context, claimed string) (Identity, error) {
	return ops.Invoke(ctx, a.Broker, OpIdentify, Users.Identify, claimed)
}

// ChangeUser is Users.ChangeUser, with retries.
func (a Admin) ChangeUser(ctx context.Context, c UserChange) (created bool, _ error) {
	return Retry(ctx, a, OpChangeUser, Users.ChangeUser, c)
}

// MayImport refuses a caller who may neither alter the cluster nor has the administrator tag.
func (a Admin) MayImport(ctx context.Context) error {
	return ops.MayAdminister(ctx, a.Broker)
}

// putVHost creates or replaces a virtual host. As in RabbitMQ, an administrator gets all permissions in a new one.
func (a Admin) putVHost(ctx context.Context, v mq.VHost) error {
	me, err := a.Identify(ctx, "")
	if err != nil {
		return err
	}
	grants := me.Account.Has(account.Administrator) && !me.Super
	if grants {
		_, err = a.Topology(ctx, v.Name)
		grants = mq.RefusalOf(err) == mq.NotFound
	}
	_, err = Retry(ctx, a, mq.OpAlterVHost, mq.Topology.AlterVHost, mq.AlterVHost{VHost: v})
	if err != nil || !grants {
		return err
	}
	all := account.Permission{VHost: v.Name, Configure: ".*", Write: ".*", Read: ".*"}
	_, err = a.ChangeUser(ctx, UserChange{Name: me.Name, Edit: account.Edit{Grant: []account.Permission{all}}})
	return err
}
