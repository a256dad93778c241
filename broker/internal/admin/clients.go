package admin

import (
	"cmp"
	"context"
	"net"
	"slices"
	"sync"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// clientGroupsMax bounds what one broker tells of its clients.
const clientGroupsMax = 1000

// ListClients implements api.Clients.
func (ad *Admin) ListClients(ctx context.Context) (api.ClientList, error) {
	ctx, cancel := context.WithTimeout(ctx, ad.route.CallTimeout)
	defer cancel()
	v := ad.cfg.View()
	var mu sync.Mutex
	var out api.ClientList
	var g panics.Group
	g.SetLimit(16)
	for id := range v.State.Brokers {
		if !v.Alive[id] {
			continue
		}
		g.Go(func() error {
			list, err := ad.clientsAt(ctx, id, len(v.State.Tenants) > 0)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				out.Missing = append(out.Missing, id)
				return nil
			}
			out.Clients, out.Omitted = append(out.Clients, list.Clients...), out.Omitted+list.Omitted
			return nil
		})
	}
	_ = g.Wait()
	slices.Sort(out.Missing)
	slices.SortFunc(out.Clients, func(x, y api.ClientGroup) int {
		return cmp.Or(cmp.Compare(x.Broker, y.Broker), cmp.Compare(x.Host, y.Host), cmp.Compare(x.ClientID, y.ClientID),
			cmp.Compare(x.Listener, y.Listener),
			cmp.Compare(x.Software, y.Software), cmp.Compare(x.SoftwareVersion, y.SoftwareVersion))
	})
	return out, nil
}

// clientsAt asks one broker. A cluster without tenants may have brokers that do not know methodTenantClients.
func (ad *Admin) clientsAt(ctx context.Context, id api.BrokerID, hasTenants bool) (api.ClientList, error) {
	if key, confined := server.ClientsOf(ctx); confined && (hasTenants || key != tenancy.Default) {
		return methodTenantClients.Call(ctx, ad.route.Peers, metadata.ServerAddress(id), key)
	}
	return methodClients.Call(ctx, ad.route.Peers, metadata.ServerAddress(id), struct{}{})
}

func (ad *Admin) onTenantClients(_ context.Context, key tenancy.Key) (api.ClientList, error) {
	own := slices.DeleteFunc(ad.cfg.Clients(), func(c server.ClientInfo) bool { return c.Tenant != key })
	return groupClients(ad.route.ID, own), nil
}

// onClients lists the clients of this broker.
func (ad *Admin) onClients(context.Context, struct{}) (api.ClientList, error) {
	return groupClients(ad.route.ID, ad.cfg.Clients()), nil
}

// groupClients puts together the connections that differ only in their ports.
func groupClients(id api.BrokerID, conns []server.ClientInfo) api.ClientList {
	var out api.ClientList
	at := map[api.ClientGroup]int{}
	for _, c := range conns {
		g := api.ClientGroup{Broker: id, Listener: c.Listener, Host: c.Addr, ClientID: c.ID, Software: c.Software,
			SoftwareVersion: c.Version}
		if host, _, err := net.SplitHostPort(c.Addr); err == nil {
			g.Host = host
		}
		i, known := at[g]
		if !known {
			if len(out.Clients) == clientGroupsMax {
				out.Omitted++
				continue
			}
			i = len(out.Clients)
			at[g] = i
			g.SinceMs = c.Since.UnixMilli()
			out.Clients = append(out.Clients, g)
		}
		out.Clients[i].Connections++
		out.Clients[i].SinceMs = min(out.Clients[i].SinceMs, c.Since.UnixMilli())
	}
	return out
}
