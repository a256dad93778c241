package client

import (
	"context"
	"net"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
)

// A call that runs out of time reports why a broker refused it, unless that broker has become unreachable too.
func TestTimeoutReportsTheRefusal(t *testing.T) {
	const refused, down = CodeLeaderNotAvailable, CodeUnavailable
	for name, tc := range map[string]struct {
		first, later [2]Code // the errors of two brokers in the first round, and in all later rounds
		want         Code
	}{
		"refusal first":      {[2]Code{refused, down}, [2]Code{refused, down}, refused},
		"refusal last":       {[2]Code{down, refused}, [2]Code{down, refused}, refused},
		"refusal, then down": {[2]Code{refused, down}, [2]Code{down, down}, down},
	} {
		synctest.Test(t, func(t *testing.T) {
			addrs := []string{"127.0.0.1:1", "127.0.0.1:2"}
			noNetwork := func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed }
			c, err := New(addrs, WithDialOptions(grpc.WithContextDialer(noNetwork)))
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			calls := 0
			err = c.callOneOf(t.Context(), "Test", func() []string { return addrs }, func(context.Context, *conn) error {
				code := tc.later[calls%2]
				if calls < 2 {
					code = tc.first[calls]
				}
				calls++
				return &Error{Code: code, Retriable: true, Partition: -1}
			})
			if CodeOf(err) != tc.want {
				t.Errorf("%s: got %v, want %v", name, err, tc.want)
			}
		})
	}
}
