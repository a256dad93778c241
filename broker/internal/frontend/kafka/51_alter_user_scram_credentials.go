package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// AlterUserScramCredentials, version 0 (KIP-554). The changes for one user are made all together or not at all.

func (s *service) alterUsers(ctx context.Context, _ *request, req *kmsg.AlterUserSCRAMCredentialsRequest) reply {
	resp := req.ResponseKind().(*kmsg.AlterUserSCRAMCredentialsResponse)
	var users []*userChange
	byName := map[string]*userChange{}
	of := func(name string, mechanism int8) (*userChange, api.Mechanism) {
		u := byName[name]
		if u == nil {
			u = &userChange{AlterUserRequest: api.AlterUserRequest{Name: name}, seen: map[int8]bool{}}
			byName[name] = u
			users = append(users, u)
		}
		if u.seen[mechanism] {
			u.err = api.Errorf(api.CodeDuplicateResource, "a credential of the user appears more than once in the request")
		}
		u.seen[mechanism] = true
		m, ok := scramTypes[mechanism]
		if !ok {
			u.err = api.Errorf(api.CodeUnsupportedMechanism, "there is no SCRAM mechanism %d", mechanism)
		}
		return u, m
	}
	for _, d := range req.Deletions {
		u, m := of(d.Name, d.Mechanism)
		u.Remove = append(u.Remove, m)
	}
	for _, c := range req.Upsertions {
		u, m := of(c.Name, c.Mechanism)
		u.Set = append(u.Set, api.NewCredential{Mechanism: m, Iterations: int(c.Iterations), Salt: c.Salt,
			SaltedPassword: c.SaltedPassword})
	}
	for _, u := range users {
		if u.err == nil {
			u.err = s.broker.AlterUser(ctx, u.AlterUserRequest)
		}
		out := kmsg.NewAlterUserSCRAMCredentialsResponseResult()
		out.User, out.ErrorCode, out.ErrorMessage = u.Name, codeOf(u.err, admin), messageOf(u.err)
		resp.Results = append(resp.Results, out)
	}
	return resp
}

// userChange is what a request asks for one user.
type userChange struct {
	api.AlterUserRequest
	seen map[int8]bool
	err  error
}
