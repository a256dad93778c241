package rabbitmq

import (
	"net/http"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// useOwnUser is the verb "own-user". Later connections log in as a user who has the name of the namespace, so the
// limits of that user affect no other scenario.
func (s *session) useOwnUser(call harness.Call) []string {
	s.user = s.namespace
	for _, put := range [][2]string{
		{"users/" + s.user, `{"password": "guest", "tags": ""}`},
		{"permissions/" + s.namespace + "/" + s.user, `{"configure": ".*", "write": ".*", "read": ".*"}`},
	} {
		if _, _, err := s.request(call.Context, 0, http.MethodPut, put[0], put[1]); err != nil {
			return []string{describeError(err)}
		}
	}
	return nil
}
