package console

import (
	"context"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/proto/scram"
)

// securityActions is the group of the actions on users and ACLs.
const securityActions = "Users and ACLs"

var (
	userField      = field{Name: "user", Label: "User", Kind: "exact"}
	passwordFields = []field{{Name: "password", Label: "Password", Kind: "secret"},
		{Name: "password-again", Label: "Repeat the password", Kind: "secret"}}
)

var userActions = []action{
	{
		Name: "create-user", Group: securityActions, Title: "Create a user", Button: "Create",
		Does: "user set", plan: planCreateUser, run: runSetPassword,
		About:  "A user who logs in with a password. The preview asks for the password.",
		Fields: append([]field{{Name: "user", Label: "User", Kind: "text"}}, passwordFields...),
	},
	{
		Name: "set-password", Group: securityActions, Title: "Set a password", Button: "Set password",
		Does: "user set", plan: planSetPassword, run: runSetPassword,
		About:  "Replaces a user's password, and the AWS secret key that derives from it.",
		Fields: append([]field{userField}, passwordFields...),
	},
	{
		Name: "delete-user", Group: securityActions, Title: "Delete a user", Button: "Delete user", Danger: true,
		Does: "user delete", plan: planDeleteUser, run: runDeleteUser,
		About:  "Deletes a user's password, RabbitMQ tags and RabbitMQ permissions, and optionally its ACLs.",
		Fields: []field{userField, {Name: "remove-acls", Label: "Also remove the user's ACLs", Kind: "check"}},
	},
}

// credentials derives what brokers get in place of the form's password. An empty password gives none.
func (f form) credentials() ([]api.NewCredential, error) {
	if f["password"] != f["password-again"] {
		return nil, api.Errorf(api.CodeInvalidRequest, "the two passwords differ")
	}
	derived, err := scram.DeriveLasting(f["password"])
	return newCredentials(derived), err
}

func newCredentials(derived []scram.Credential) (out []api.NewCredential) {
	for _, c := range derived {
		out = append(out, api.NewCredential{Mechanism: api.Mechanism(c.Mechanism), Iterations: c.Iterations,
			Salt: c.Salt, SaltedPassword: c.SaltedPassword})
	}
	return out
}

// userToChange describes a user, who need not exist, and returns the ACLs that name it.
func userToChange(ctx context.Context, b Broker, f form) (u mqadmin.User, acls []api.ACL, err error) {
	if err := f.require("user"); err != nil {
		return u, nil, err
	}
	if err := requireAlterCluster(ctx, b); err != nil {
		return u, nil, err
	}
	u, err = mqadmin.Admin{Broker: whole(b)}.User(ctx, f["user"])
	if err != nil || f["user"] == "*" { // the ACLs of User:* are those of all users
		return u, nil, err
	}
	filter := anyACL
	filter.Principal = new(principalOf(f["user"]))
	acls, err = whole(b).DescribeACLs(ctx, filter)
	sortACLs(acls)
	return u, acls, err
}

func errNoUser(name string) error {
	return api.Errorf(api.CodeUnknownUser, "there is no user %q", name)
}

func planCreateUser(ctx context.Context, b Broker, f form) (plan, error) {
	u, acls, err := userToChange(ctx, b, f)
	if err != nil {
		return plan{}, err
	}
	if u.Exists() {
		return plan{}, api.Errorf(api.CodeInvalidRequest, "user %q exists: set its password instead", u.Name)
	}
	p := plan{Text: "Creates user " + u.Name + ".", table: aclTable(acls), State: "absent",
		Command: command("user", "set", u.Name)}
	if len(acls) > 0 {
		p.Notes = append(p.Notes, "The user inherits the ACLs that already name it.")
	}
	if u.Super {
		p.Notes = append(p.Notes, "This name needs no ACLs: the user can do everything.")
	}
	return p, nil
}

func planSetPassword(ctx context.Context, b Broker, f form) (plan, error) {
	u, _, err := userToChange(ctx, b, f)
	if err != nil {
		return plan{}, err
	}
	if !u.Exists() {
		return plan{}, errNoUser(f["user"])
	}
	return plan{Text: "Sets the password of user " + u.Name + ".", State: "present",
		Notes:   []string{"Sessions that use the old password or the old AWS secret key end."},
		Command: command("user", "set", u.Name)}, nil
}

func runSetPassword(ctx context.Context, b Broker, f form) (string, error) {
	if err := f.require("password"); err != nil {
		return "", err
	}
	set, err := f.credentials()
	if err != nil {
		return "", err
	}
	req := api.AlterUserRequest{Name: f["user"], Set: set}
	if users, _ := whole(b).DescribeUsers(ctx, []string{req.Name}); len(users) == 1 { // else the salts are new
		sameSalt, err := scram.DeriveWithSalts(f["password"], users[0].Salts)
		if err != nil {
			return "", err
		}
		req.SameSalt = newCredentials(sameSalt)
	}
	return link("/users", "find", req.Name), whole(b).AlterUser(ctx, req)
}

func planDeleteUser(ctx context.Context, b Broker, f form) (plan, error) {
	u, acls, err := userToChange(ctx, b, f)
	if err != nil {
		return plan{}, err
	}
	if !u.Exists() {
		return plan{}, errNoUser(f["user"])
	}
	p := plan{Text: "Deletes user " + u.Name + ".", table: aclTable(acls), State: fmt.Sprint(u, acls),
		Command: command(append([]string{"user", "delete", u.Name}, f.switches("remove-acls")...)...),
		Notes: []string{"Its sessions end, and the push subscriptions that it owns are paused.",
			"Its RabbitMQ limits are removed. Its quotas stay."}}
	for _, tag := range u.Account.Tags {
		p.Notes = append(p.Notes, "Removes the RabbitMQ tag "+tag+".")
	}
	for _, line := range rabbitPermissions(u.Account) {
		p.Notes = append(p.Notes, "Removes the RabbitMQ permission in "+line+".")
	}
	switch {
	case len(acls) == 0:
	case f.isChecked("remove-acls"):
		p.Notes = append(p.Notes, "Removes "+plural(len(acls), "ACL")+":")
	default:
		p.Notes = append(p.Notes, "Keeps "+plural(len(acls), "ACL")+
			", which a certificate, a token or a new user with this name would inherit:")
	}
	return p, nil
}

// runDeleteUser deletes the user first and its deny entries last, so that a failure in between grants nothing.
func runDeleteUser(ctx context.Context, b Broker, f form) (string, error) {
	if err := whole(b).AlterUser(ctx, api.AlterUserRequest{Name: f["user"], Delete: true}); err != nil {
		return "", err
	}
	if !f.isChecked("remove-acls") || f["user"] == "*" {
		return "/users", nil
	}
	for _, permission := range []api.Permission{api.Allow, api.Deny} {
		filter := anyACL
		filter.Principal, filter.Permission = new(principalOf(f["user"])), permission
		if _, err := whole(b).DeleteACLs(ctx, []api.ACLFilter{filter}); err != nil {
			return "", fmt.Errorf("the user was deleted, but removing its ACLs failed: %w", err)
		}
	}
	return "/users", nil
}
