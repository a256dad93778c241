package kafka

import (
	"cmp"
	"crypto/pbkdf2"
	"crypto/sha256"
	"net"
	"slices"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

const (
	superUser = "admin"
	password  = "differential" // of all users

	scramSHA256, scramIterations = 1, 4096
)

// secured moves the session to the server that requires a login. It must precede the steps that create something.
func (s *session) useSecured() []string {
	s.server = &harness.Server{Real: s.server.Real, Facts: s.server.Facts,
		Addrs: map[string][]string{"kafka": s.server.Addrs["secured"], "secured": s.server.Addrs["secured"]}}
	s.secured = true
	clear(s.brokers)
	if err := s.learnCluster(); err != nil {
		return []string{err.Error()}
	}
	return nil
}

// asUser returns the name under which a client connects as the user in the step's option user. It creates that user.
func (s *session) asUser(client string) string {
	word, ok := s.step.Lookup("user")
	if !ok {
		return client
	}
	user := s.name(word)
	if !slices.Contains(s.users, user) {
		s.createUser(user)
	}
	client += " as " + user
	s.logins[client] = user
	return client
}

// createUser reports no error, because the user's first login does.
func (s *session) createUser(user string) {
	salt := []byte("sixteen bytes...")
	salted, _ := pbkdf2.Key(sha256.New, password, salt, scramIterations, sha256.Size) // fails only for other lengths
	ask[kmsg.Response](s, s.anyBroker, &kmsg.AlterUserSCRAMCredentialsRequest{
		Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{{
			Name: user, Mechanism: scramSHA256, Iterations: scramIterations, Salt: salt, SaltedPassword: salted,
		}},
	})
	s.users = append(s.users, user)
	s.barrier()
}

// logIn authenticates a client's new connection, if the session is on the secured server.
func (s *session) logIn(conn net.Conn, client string) error {
	if !s.secured {
		return nil
	}
	mechanism := scram.Auth{User: cmp.Or(s.logins[client], superUser), Pass: password}.AsSha256Mechanism()
	if _, err := exchange(conn, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: mechanism.Name()}); err != nil {
		return err
	}
	login, message, err := mechanism.Authenticate(s.ctx, "")
	for done := false; err == nil && !done; {
		var resp kmsg.Response
		if resp, err = exchange(conn, &kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: message}); err != nil {
			return err
		}
		challenge := resp.(*kmsg.SASLAuthenticateResponse)
		if challenge.ErrorCode != 0 {
			return kerr.ErrorForCode(challenge.ErrorCode)
		}
		done, message, err = login.Challenge(challenge.SASLAuthBytes)
	}
	return err
}

// removeAccess deletes the scenario's ACLs and users.
func (s *session) removeAccess() {
	if len(s.acls) > 0 {
		ask[kmsg.Response](s, s.anyBroker, &kmsg.DeleteACLsRequest{Filters: s.acls})
	}
	for _, user := range s.users {
		ask[kmsg.Response](s, s.anyBroker, &kmsg.AlterUserSCRAMCredentialsRequest{
			Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: user, Mechanism: scramSHA256}},
		})
	}
}
