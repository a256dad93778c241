package mqadmin

import (
	"context"
	"encoding/base64"
	"maps"

	"github.com/flotilla-log/flotilla/broker/internal/mq/importedhash"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
)

// This file has the JSON of users and permissions, and their export.

// UndisclosedHash stands for every password in a result, because RabbitMQ's weak hashes are not stored. It has the
// form of such a hash, and no password has it. In a request it means that the password stays as it is.
var UndisclosedHash = base64.StdEncoding.EncodeToString([]byte("Flotilla does not disclose the hash."))

// UserRecord is the JSON of a user.
type UserRecord struct {
	Name      string `json:"name"`
	Password  string `json:"password,omitempty"`
	Hash      string `json:"password_hash"`
	Algorithm string `json:"hashing_algorithm"`
	Tags      Tags   `json:"tags"`
	Limits    Limits `json:"limits"`
}

// Permission is the JSON of a user's permission in a virtual host.
type Permission struct {
	User string `json:"user"`
	account.Permission
}

// TopicPermission is the JSON of a user's permission for the routing keys of an exchange.
type TopicPermission struct {
	User string `json:"user"`
	account.TopicPermission
}

// Record returns the JSON of a user. A super user without tags is shown as an administrator.
func (u User) Record() UserRecord {
	r := UserRecord{Name: u.Name, Algorithm: importedhash.SHA256, Tags: append(Tags{}, u.Account.Tags...),
		Limits: Limits{}}
	if u.Password != NoPassword {
		r.Hash = UndisclosedHash
	}
	if u.Password == SHA512Password {
		r.Algorithm = importedhash.SHA512
	}
	if u.Super && len(r.Tags) == 0 {
		r.Tags = Tags{string(account.Administrator)}
	}
	return r
}

// NewPassword returns UserChange.Password for a record, which is nil for UndisclosedHash.
func (r UserRecord) NewPassword() (*Password, error) {
	switch {
	case r.Password != "":
		return &Password{Text: r.Password}, nil
	case r.Hash == "":
		return &Password{}, nil
	case r.Hash == UndisclosedHash:
		return nil, nil
	}
	p := &Password{Hash: r.Hash, Algorithm: r.Algorithm}
	if p.Algorithm == "" {
		p.Algorithm = importedhash.SHA256
	}
	if _, _, err := importedhash.Parse(p.Algorithm, p.Hash); err != nil {
		return nil, invalid("%v", err)
	}
	return p, nil
}

// Permissions returns the JSON of a user's permissions.
func (u User) Permissions() []Permission {
	return Map(u.Account.Permissions, func(p account.Permission) Permission { return Permission{u.Name, p} })
}

// TopicPermissions returns the JSON of a user's topic permissions.
func (u User) TopicPermissions() []TopicPermission {
	return Map(u.Account.Topics, func(p account.TopicPermission) TopicPermission { return TopicPermission{u.Name, p} })
}

// exportUsers adds users and permissions to a file, if the caller may list them.
func (a Admin) exportUsers(ctx context.Context, f *File, limits map[string]Limits) error {
	me, err := a.Identify(ctx, "")
	if err != nil || !me.ListsUsers {
		return err
	}
	users, err := a.Users(ctx)
	for _, u := range users {
		r := u.Record()
		r.Tags = append(Tags{}, u.Account.Tags...) // a super user of this cluster need not be one of another
		maps.Copy(r.Limits, limits[r.Name])
		f.Users = append(f.Users, r)
		f.Permissions = append(f.Permissions, u.Permissions()...)
		f.Topics = append(f.Topics, u.TopicPermissions()...)
	}
	return err
}
