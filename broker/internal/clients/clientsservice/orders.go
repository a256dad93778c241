package clientsservice

import (
	"cmp"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/clients"
)

type comparison = func(a, b *clients.Connection) int

// columns compare connections by one field, in ascending order.
var columns = map[clients.Order]comparison{
	"address":  func(a, b *clients.Connection) int { return strings.Compare(a.Address, b.Address) },
	"protocol": func(a, b *clients.Connection) int { return strings.Compare(a.Protocol, b.Protocol) },
	"user":     func(a, b *clients.Connection) int { return strings.Compare(a.User, b.User) },
	"client":   func(a, b *clients.Connection) int { return strings.Compare(a.ClientID, b.ClientID) },
	"software": func(a, b *clients.Connection) int { return strings.Compare(a.Software, b.Software) },
	"broker":   func(a, b *clients.Connection) int { return cmp.Compare(a.Broker, b.Broker) },
	"in":       func(a, b *clients.Connection) int { return cmp.Compare(a.BytesIn.PerSecond, b.BytesIn.PerSecond) },
	"out":      func(a, b *clients.Connection) int { return cmp.Compare(a.BytesOut.PerSecond, b.BytesOut.PerSecond) },
	"age":      func(a, b *clients.Connection) int { return cmp.Compare(b.SinceMs, a.SinceMs) },
}

// orders compare connections. Open ones come first.
var orders = func() map[clients.Order]func(a, b clients.Connection) int {
	all := map[clients.Order]func(a, b clients.Connection) int{clients.ByTraffic: openFirst(byTraffic)}
	for name, compare := range columns {
		all[name] = openFirst(compare)
		all["-"+name] = openFirst(func(a, b *clients.Connection) int { return compare(b, a) })
	}
	all[clients.ByNewest], all[clients.ByOldest] = all["age"], all["-age"]
	return all
}()

func byTraffic(a, b *clients.Connection) int {
	return cmp.Or(cmp.Compare(b.BytesIn.PerSecond+b.BytesOut.PerSecond, a.BytesIn.PerSecond+a.BytesOut.PerSecond),
		cmp.Compare(b.SinceMs, a.SinceMs))
}

func openFirst(compare comparison) func(a, b clients.Connection) int {
	return func(a, b clients.Connection) int {
		return cmp.Or(cmp.Compare(min(a.ClosedMs, 1), min(b.ClosedMs, 1)), compare(&a, &b),
			strings.Compare(a.ID, b.ID), strings.Compare(a.User, b.User))
	}
}
