package mqadmin

import (
	"cmp"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"errors"
	"hash"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq/importedhash"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

type user struct {
	Name, Password string
	Hash           string `json:"password_hash"`
	Algorithm      string `json:"hashing_algorithm"`
	Tags           Tags
	Limits         Limits
}

const iterations = 8192

// credentials derives what the user's password is checked with.
func (u user) credentials() ([]api.NewCredential, error) {
	var failure error
	derive := func(m api.Mechanism, h func() hash.Hash, secret string, salt []byte) api.NewCredential {
		salted, err := pbkdf2.Key(h, secret, salt, iterations, h().Size())
		failure = cmp.Or(failure, err)
		return api.NewCredential{Mechanism: m, Iterations: iterations, Salt: salt, SaltedPassword: salted}
	}
	var set []api.NewCredential
	switch {
	case u.Password != "":
		set = append(set, derive(api.ScramSHA256, sha256.New, u.Password, []byte(rand.Text())),
			derive(api.ScramSHA512, sha512.New, u.Password, []byte(rand.Text())))
	case u.Hash != "":
		secret, salt, err := importedhash.Parse(cmp.Or(u.Algorithm, "rabbit_password_hashing_sha256"), u.Hash)
		if err != nil {
			return nil, err
		}
		set = append(set, derive(api.ScramSHA512, sha512.New, secret, salt))
	default:
		return nil, errors.New("the user has no password")
	}
	return set, failure
}

// unsafeUser says why a name gets neither a password nor ACLs, or returns nothing.
func unsafeUser(name string) string {
	switch name {
	case "guest":
		return "RabbitMQ admits guest only from localhost, and Flotilla would admit it from everywhere"
	case "*", api.Anonymous.Name:
		return "this name stands for other users in ACLs"
	}
	return ""
}

// importUsers creates the users before their ACLs, so that a repeated import does not take those for somebody else's.
func (im *importer) importUsers(f *File) error {
	if len(f.Users)+len(f.Permissions) == 0 {
		return nil
	}
	users, err := im.Broker.DescribeUsers(im.ctx, nil)
	if err != nil {
		return err
	}
	for _, u := range users {
		im.add(id{kindUser, "", u.Name})
	}
	acls, err := im.Broker.DescribeACLs(im.ctx,
		api.ACLFilter{Type: api.ResourceAny, Pattern: api.PatternAny, Operation: api.OpAny, Permission: api.PermissionAny})
	if err != nil {
		return err
	}
	for _, u := range f.Users {
		o := id{kindUser, "", u.Name}
		if err := im.createUser(u, acls); interrupts(err) {
			return err
		} else if err != nil {
			im.omit(o, "%v", err)
		} else {
			im.add(o)
			im.Imported[kindUser]++
		}
		if tags := slices.DeleteFunc(u.Tags, func(t string) bool { return t == "management" }); len(tags) > 0 {
			im.omit(id{"user tags", "", u.Name}, "%s: grant ACLs on the cluster instead", strings.Join(tags, ", "))
		}
	}
	return im.importPermissions(f, acls)
}

func (im *importer) createUser(u user, acls []api.ACL) error {
	super, err := ops.Invoke(im.ctx, im.Broker, OpIsSuperUser, Checker.IsSuperUser, u.Name)
	switch err = cmp.Or(err, im.ctx.Err()); {
	case err != nil:
		return err
	case unsafeUser(u.Name) != "":
		return invalid("%s", unsafeUser(u.Name))
	case im.exists[id{kindUser, "", u.Name}]:
		return invalid("the user exists, and keeps the current password")
	case super || slices.ContainsFunc(acls, func(a api.ACL) bool { return a.Principal == principal(u.Name) }):
		return invalid("this name is a super user or has ACLs already: set its password yourself")
	}
	set, err := u.credentials()
	if err != nil {
		return invalid("%v: set a password, or use a client certificate", err)
	}
	if im.dryRun {
		return nil
	}
	return im.Broker.AlterUser(im.ctx, api.AlterUserRequest{Name: u.Name, Set: set})
}

func principal(name string) string {
	return api.Principal{Type: api.UserPrincipal, Name: name}.String()
}
