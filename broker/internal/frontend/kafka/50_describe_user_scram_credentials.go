package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// DescribeUserScramCredentials, version 0 (KIP-554). Null users, or none, mean all.

// scramTypes are Kafka's numbers for mechanisms.
var scramTypes = map[int8]api.Mechanism{1: api.ScramSHA256, 2: api.ScramSHA512}

func (s *service) describeUsers(ctx context.Context, _ *request, req *kmsg.DescribeUserSCRAMCredentialsRequest) reply {
	resp := req.ResponseKind().(*kmsg.DescribeUserSCRAMCredentialsResponse)
	var names []string
	count := map[string]int{}
	for _, u := range req.Users {
		if count[u.Name]++; count[u.Name] == 1 {
			names = append(names, u.Name)
		}
	}
	users, err := s.broker.DescribeUsers(ctx, names)
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeOf(err, admin), messageOf(err)
		return resp
	}
	users = slices.DeleteFunc(users, func(u api.User) bool { return len(u.Iterations) == 0 }) // Kafka has no such users
	if names == nil {
		for _, u := range users {
			names = append(names, u.Name)
		}
	}
	for _, name := range names {
		out := kmsg.NewDescribeUserSCRAMCredentialsResponseResult()
		out.User = name
		i := slices.IndexFunc(users, func(u api.User) bool { return u.Name == name })
		switch {
		case count[name] > 1:
			out.ErrorCode, out.ErrorMessage = errDuplicateResource, text("the user appears more than once in the request")
		case i < 0:
			out.ErrorCode, out.ErrorMessage = errResourceNotFound, text("there is no such user")
		default:
			out.CredentialInfos = toCredentials(users[i])
		}
		resp.Results = append(resp.Results, out)
	}
	return resp
}

func toCredentials(u api.User) (out []kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo) {
	for t := int8(1); t <= 2; t++ {
		if n, ok := u.Iterations[scramTypes[t]]; ok {
			c := kmsg.NewDescribeUserSCRAMCredentialsResponseResultCredentialInfo()
			c.Mechanism, c.Iterations = t, int32(n)
			out = append(out, c)
		}
	}
	return out
}
