package kafka

import (
	"crypto/sha256"
	"crypto/sha512"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// scram USER:MECHANISM[:ITERATIONS]... sets credentials, and deletes those without iterations. Mechanism 1 is
// SCRAM-SHA-256, and 2 is SCRAM-SHA-512.
func (s *session) alterCredentials() []string {
	req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	for _, word := range s.step.Args() {
		user, rest, _ := strings.Cut(word, ":")
		kind, iterations, sets := strings.Cut(rest, ":")
		mechanism, size := number[int8](kind), sha256.Size
		if mechanism == 2 {
			size = sha512.Size
		}
		if sets {
			req.Upsertions = append(req.Upsertions, kmsg.AlterUserSCRAMCredentialsRequestUpsertion{Name: s.name(user),
				Mechanism: mechanism, Iterations: number[int32](iterations), Salt: []byte("sixteen bytes..."),
				SaltedPassword: make([]byte, size)})
		} else {
			req.Deletions = append(req.Deletions,
				kmsg.AlterUserSCRAMCredentialsRequestDeletion{Name: s.name(user), Mechanism: mechanism})
		}
	}
	defer s.barrier()
	return s.request(s.anyBroker, req)
}

// users [USER...]. The answer has the scenario's users.
func (s *session) describeCredentials() []string {
	req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	for _, name := range s.names(s.step.Args()) {
		req.Users = append(req.Users, kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: name})
	}
	resp, failure := call[*kmsg.DescribeUserSCRAMCredentialsResponse](s, "", s.anyBroker, req)
	resp.Results = slices.DeleteFunc(resp.Results, func(r kmsg.DescribeUserSCRAMCredentialsResponseResult) bool {
		return r.User != "" && !strings.HasPrefix(r.User, s.prefix)
	})
	return s.answer(resp, failure)
}

// credentials generates changes of SCRAM credentials. A request has at most one invalid value (see several-faults).
func (g *generator) credentials() (next func()) {
	user := func() string { return g.pick("x", "y", "t") }
	return func() {
		mechanism := g.pick(":1", ":2") // see two-credentials
		change := func() string { return user() + mechanism + g.pick("", ":4096", ":8192", ":16384") }
		switch g.IntN(6) {
		case 0, 1, 2:
			g.add("scram", change(), g.maybe(2, change()))
		case 3:
			g.add("scram", g.pick("z:0", "z:3:4096", "z:1:4095", "z:2:16385", "z:1:0", "z:1:-1", "@:1", "@:1:4096"),
				g.maybe(2, change()))
		default:
			g.add("users", g.maybe(2, user()), g.maybe(2, user(), "z"), g.maybe(6, "Users="))
		}
	}
}
