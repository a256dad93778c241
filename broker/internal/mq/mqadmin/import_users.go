package mqadmin

import (
	"cmp"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
	"github.com/flotilla-log/flotilla/proto/feature"
)

const (
	kindTags, kindTopicPermission = "user tags", "topic permission"

	// localGuest is the user whose password is well known.
	localGuest   = "guest"
	guestRefusal = "RabbitMQ admits guest only from localhost, and Flotilla would admit it from everywhere"
)

// importedUser is all that a file has for one user. record is nil if the file has only permissions.
type importedUser struct {
	name   string
	record *UserRecord
	edit   account.Edit
}

// importUsers writes each user in one step, so that no permission applies without the topic permissions that narrow it.
func (im *importer) importUsers(f *File) error {
	upgraded := im.Broker.Metadata([]string{}).Level >= feature.HostPermissions
	for _, u := range im.collectUsers(f, upgraded) {
		err := im.importUser(u)
		if interrupts(err) || im.ctx.Err() != nil {
			return cmp.Or(err, im.ctx.Err())
		}
		if err != nil {
			im.omitUser(u, err)
			continue
		}
		im.count(kindPermission, len(u.edit.Grant))
		im.count(kindTopicPermission, len(u.edit.GrantTopics))
	}
	if upgraded {
		return nil
	}
	return im.importAsACLs(f)
}

func (im *importer) count(kind string, n int) {
	if n > 0 {
		im.Imported[kind] += int64(n)
	}
}

func (im *importer) omitUser(u *importedUser, reason error) {
	if u.record != nil {
		im.omit(id{kindUser, "", u.name}, "%v", reason)
	}
	for _, p := range u.edit.Grant {
		im.omit(id{kindPermission, p.VHost, u.name}, "%v", reason)
	}
	for _, p := range u.edit.GrantTopics {
		im.omit(id{kindTopicPermission, p.VHost, u.name}, "%v", reason)
	}
}

// collectUsers groups the sections of a file by user, and reports what cannot be imported. Unless the cluster is
// upgraded, it leaves the permissions to importAsACLs.
func (im *importer) collectUsers(f *File, upgraded bool) (users []*importedUser) {
	byName := map[string]*importedUser{}
	of := func(name string) *importedUser {
		if byName[name] == nil {
			byName[name] = &importedUser{name: name}
			users = append(users, byName[name])
		}
		return byName[name]
	}
	admits := func(o id) bool {
		switch {
		case !upgraded:
			im.omit(o, "this needs feature level %d: finish the upgrade, and import the file again", feature.HostPermissions)
		case o.vhost != "" && !im.exists[vhostID(o.vhost)]:
			im.omit(o, "there is no such virtual host")
		default:
			return true
		}
		return false
	}
	for i, r := range f.Users {
		u := of(r.Name)
		if u.record != nil {
			im.omit(id{kindUser, "", r.Name}, "defined more than once: the first definition applies")
			continue
		}
		u.record = &f.Users[i]
		implied := !upgraded && !slices.ContainsFunc(r.Tags, isBeyondManagement) // any user may then use the API
		if len(r.Tags) > 0 && !implied && admits(id{kindTags, "", r.Name}) {
			u.edit.Tags = new([]string(r.Tags))
		}
	}
	for _, p := range f.Permissions {
		if o := (id{kindPermission, p.VHost, p.User}); upgraded && admits(o) {
			im.dropUnsupported(o, &p.Configure, &p.Write, &p.Read)
			of(p.User).edit.Grant = append(of(p.User).edit.Grant, p.Permission)
		}
	}
	for _, p := range f.Topics {
		if o := (id{kindTopicPermission, p.VHost, p.User}); admits(o) {
			im.dropUnsupported(o, &p.Write, &p.Read)
			of(p.User).edit.GrantTopics = append(of(p.User).edit.GrantTopics, p.TopicPermission)
		}
	}
	return users
}

func isBeyondManagement(tag string) bool { return account.Tag(tag) != account.Management }

// dropUnsupported empties the expressions that cannot be used. To leave out a topic permission would allow all keys.
func (im *importer) dropUnsupported(o id, expressions ...*string) {
	for _, e := range expressions {
		if err := account.CheckExpression(*e); err != nil {
			im.omit(o, "%v; it is imported as the empty expression", err)
			*e = ""
		}
	}
}

func (im *importer) importUser(u *importedUser) error {
	if u.name == localGuest {
		return invalid(guestRefusal)
	}
	existing, err := im.User(im.ctx, u.name)
	if err != nil {
		return err
	}
	if u.record == nil && !existing.Exists() {
		return invalid("there is no such user")
	}
	change := UserChange{Name: u.name, Create: u.record != nil, Edit: u.edit}
	var withheld error
	if u.record != nil {
		change.Password, withheld = importedPassword(*u.record, existing)
	}
	if err := change.Check(existing.Account); err != nil {
		return err
	}
	changes := !existing.Exists() || u.edit.Tags != nil || len(u.edit.VHosts()) > 0
	if changes && !im.dryRun {
		if _, err := im.ChangeUser(im.ctx, change); err != nil {
			return err
		}
	}
	if withheld != nil {
		im.omit(id{kindUser, "", u.name}, "%v", withheld)
	} else if u.record != nil {
		im.count(kindUser, 1)
	}
	return nil
}

// importedPassword returns UserChange.Password, or why the password in the file is not imported. A file must not give
// its author the rights that a name has in this cluster.
func importedPassword(r UserRecord, existing User) (*Password, error) {
	hasNone := r.Password == "" && r.Hash == ""
	switch {
	case hasNone, existing.Exists() && r.Hash == UndisclosedHash:
		return nil, nil
	case existing.Exists():
		return nil, invalid("the user exists, and keeps the current password")
	case existing.Super || existing.HasACLs:
		return nil, invalid("this name is a super user or has ACLs already: set its password yourself")
	}
	password, err := r.NewPassword()
	if err == nil && password == nil {
		err = invalid("an export from Flotilla has no passwords")
	}
	if err != nil {
		return nil, invalid("%v: set a password, or use a client certificate", err)
	}
	return password, nil
}
