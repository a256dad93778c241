package overload

import (
	"cmp"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Client is an open connection.
type Client struct {
	Protocol, Addr string
	// User is the stored name, or empty without a login.
	User string
	// Bytes estimates the messages that the broker holds for the client.
	Bytes int64
	// Stalled says that the client does not read: see server.TransferTime.
	Stalled bool
	// Pause stops reading from the client for a time. Disconnect tells it to connect again. Neither blocks.
	Pause      func(time.Duration)
	Disconnect func()
}

func (c *Client) weight() int64 { return memlimit.ConnectionBytes + c.Bytes }

// heavy reports whether the client's messages take more memory than its connection.
func (c *Client) heavy() bool { return c.Bytes >= memlimit.ConnectionBytes }

func (c *Client) stalled() bool { return c.Stalled }

func weightOf(clients []Client) (bytes int64) {
	for _, c := range clients {
		bytes += c.weight()
	}
	return bytes
}

// rank puts stalled clients first, because they may hold far more than their estimate. Next comes the tenant that holds
// the most, and within it the user, and then the connection. Many small connections of one user thus come before the
// single larger one of another.
func rank(clients []Client) {
	tenants, users := map[tenancy.Key]int64{}, map[string]int64{}
	for _, c := range clients {
		tenants[tenancy.Of(c.User)] += c.weight()
		users[c.User] += c.weight()
	}
	slices.SortFunc(clients, func(a, b Client) int {
		switch {
		case a.Stalled && !b.Stalled:
			return -1
		case b.Stalled && !a.Stalled:
			return 1
		}
		return cmp.Or(cmp.Compare(tenants[tenancy.Of(b.User)], tenants[tenancy.Of(a.User)]),
			cmp.Compare(users[b.User], users[a.User]), cmp.Compare(b.Bytes, a.Bytes))
	})
}

// choose returns the first eligible clients that together hold so many bytes.
func choose(ranked []Client, bytes int64, eligible func(*Client) bool) (chosen []Client) {
	for _, c := range ranked {
		if bytes > 0 && eligible(&c) {
			chosen = append(chosen, c)
			bytes -= c.weight()
		}
	}
	return chosen
}
