package client

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"errors"
	"hash"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
	"github.com/flotilla-log/flotilla/proto/scram"
)

// User is somebody who may log in with a password.
type User struct {
	Name string
	// Mechanisms are the ways of SASL that the user has a credential for, such as SCRAM-SHA-512. PLAIN works with any
	// of them.
	Mechanisms []string
}

// ListUsers lists the users by name. One without mechanisms has RabbitMQ tags or permissions, but no password.
func (a *Admin) ListUsers(ctx context.Context) ([]User, error) {
	r, err := a.listUsers(ctx)
	var out []User
	for _, u := range r.GetUsers() {
		user := User{Name: u.Name}
		for _, m := range []string{scram.SHA256, scram.SHA512} {
			if u.Iterations[m] > 0 {
				user.Mechanisms = append(user.Mechanisms, m)
			}
		}
		out = append(out, user)
	}
	return out, err
}

func (a *Admin) listUsers(ctx context.Context, names ...string) (*pb.ListUsersResponse, error) {
	return admin(ctx, a, "ListUsers", &pb.ListUsersRequest{Names: names},
		func(cn *conn, ctx context.Context, q *pb.ListUsersRequest) (*pb.ListUsersResponse, error) {
			return cn.security.ListUsers(ctx, q)
		})
}

// SetPassword creates a user, or gives it another password. The brokers do not learn the password, only what it can
// be checked with. A new password keeps the salts that an earlier call has set, so that SCRAM clients with the former
// one delay no others.
func (a *Admin) SetPassword(ctx context.Context, name, password string) error {
	if password == "" {
		return errEmptyPassword
	}
	set, err := scram.DeriveLasting(password)
	if err != nil {
		return err
	}
	salts, err := a.saltsOf(ctx, name)
	if err != nil {
		return err
	}
	sameSalt, err := scram.DeriveWithSalts(password, salts)
	if err != nil {
		return err
	}
	return a.alterUser(ctx, &pb.AlterUserRequest{Name: name, Set: toCredentials(set), SameSalt: toCredentials(sameSalt)})
}

var errEmptyPassword = errors.New("client: an empty password")

// saltsOf returns none if a broker refuses to describe the user, because a password can be set without them.
func (a *Admin) saltsOf(ctx context.Context, name string) (map[string][]byte, error) {
	r, err := a.listUsers(ctx, name)
	if IsRetriable(err) {
		return nil, err
	}
	for _, u := range r.GetUsers() {
		if u.Name == name {
			return u.Salts, nil
		}
	}
	return nil, nil
}

// SetPasswordAndKey is SetPassword. It returns the user's secret key, with which SDKs of AWS sign requests. It is made
// of the password and a new random salt, and nobody can find the password from it. Only who sets the password learns
// the key.
func (a *Admin) SetPasswordAndKey(ctx context.Context, name, password string) (secretKey string, err error) {
	if password == "" {
		return "", errEmptyPassword
	}
	set, secretKey, err := deriveCredentials(password)
	if err != nil {
		return "", err
	}
	return secretKey, a.alterUser(ctx, &pb.AlterUserRequest{Name: name, Set: set})
}

// deriveCredentials returns nothing for an empty password.
func deriveCredentials(password string) (set []*pb.Credential, secretKey string, err error) {
	derived, err := scram.Derive(password)
	for _, c := range derived {
		if c.Mechanism == scram.SHA512 {
			serverKey := mac(sha512.New, c.SaltedPassword, "Server Key") // RFC 5802
			secretKey = base64.RawURLEncoding.EncodeToString(mac(sha256.New, serverKey, "flotilla secret access key"))
		}
	}
	return toCredentials(derived), secretKey, err
}

func toCredentials(derived []scram.Credential) (out []*pb.Credential) {
	for _, c := range derived {
		out = append(out, &pb.Credential{Mechanism: c.Mechanism, Iterations: int32(c.Iterations), Salt: c.Salt,
			SaltedPassword: c.SaltedPassword})
	}
	return out
}

func mac(newHash func() hash.Hash, key []byte, text string) []byte {
	m := hmac.New(newHash, key)
	m.Write([]byte(text))
	return m.Sum(nil)
}

// DeleteUser deletes a user with its credentials and its RabbitMQ tags, permissions and limits. CodeUnknownUser, after
// the limits for that name are deleted.
func (a *Admin) DeleteUser(ctx context.Context, name string) error {
	users, err := a.ListUsers(ctx)
	if err != nil {
		return err
	}
	q := &pb.AlterUserRequest{Name: name, Delete: true}
	for _, u := range users {
		if u.Name == name {
			q.Remove = u.Mechanisms
		}
	}
	err = a.alterUser(ctx, q)
	// A broker that does not know Delete refuses a request without mechanisms.
	refused := errors.Is(err, CodeInvalidRequest) || errors.Is(err, CodeUnacceptableCredential)
	if errors.Is(err, CodeUnknownUser) || refused && len(q.Remove) == 0 {
		return &Error{Op: "DeleteUser", Code: CodeUnknownUser, Message: "there is no user " + name, Partition: -1}
	}
	return err
}

func (a *Admin) alterUser(ctx context.Context, q *pb.AlterUserRequest) error {
	_, err := admin(ctx, a, "AlterUser", q,
		func(cn *conn, ctx context.Context, q *pb.AlterUserRequest) (*pb.AlterUserResponse, error) {
			return cn.security.AlterUser(ctx, q)
		})
	return err
}
