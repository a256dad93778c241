package auth

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
)

func TestBrokersAnswerAlikeForAnUnknownUser(t *testing.T) {
	// factors asks a new broker for the salt and the iteration count.
	factors := func(secret, name string, m api.Mechanism) [2]string {
		a := New(func(string, api.Mechanism) (Credential, bool) { return Credential{}, false })
		a.TakeClusterSecret(func() []byte { return []byte(secret) })
		login, err := a.Begin(m, "127.0.0.1")
		if err != nil {
			t.Fatal(err)
		}
		answer, _, err := login.Step(t.Context(), []byte("n,,n="+name+",r=nonce"))
		if err != nil {
			t.Fatal(err)
		}
		return [2]string(strings.Split(string(answer), ",")[1:])
	}
	for i := range 16 {
		name := fmt.Sprint("nobody", i)
		first := factors("ours", name, api.ScramSHA256)
		if again := factors("ours", name, api.ScramSHA256); again != first {
			t.Errorf("two brokers answer %v and %v", first, again)
		}
		if other := factors("ours", name, api.ScramSHA512); other[0] == first[0] || other[1] != first[1] {
			t.Errorf("two mechanisms have %v and %v, want another salt and the same count", first, other)
		}
		if factors("theirs", name, api.ScramSHA256) == first {
			t.Error("the answer does not depend on the secret")
		}
	}
}
