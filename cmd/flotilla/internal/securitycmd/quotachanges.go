package securitycmd

import (
	"context"
	"fmt"
	"io"
	"maps"
	"strings"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// setQuota sets the limits of q, and prints those that changed.
func setQuota(ctx context.Context, a *cli.App, admin *client.Admin, q client.Quota) error {
	list, known := cli.Before(ctx, a, admin.ListQuotas)
	if err := admin.AlterQuota(ctx, q); err != nil {
		return err
	}
	var before map[string]string
	if known {
		before = map[string]string{}
	}
	for _, is := range list {
		if known && is.User == q.User && is.ClientID == q.ClientID && is.IP == q.IP {
			before = quotaLimits(is)
		}
	}
	after := map[string]string{}
	maps.Copy(after, before)
	maps.Copy(after, quotaLimits(q))
	return a.Say(func(w io.Writer) { cli.WriteChanges(w, quotaSubject(q), before, after) })
}

// removeLimits removes limits from the existing quota is, and prints them.
func removeLimits(ctx context.Context, a *cli.App, admin *client.Admin, is client.Quota, limits []string) error {
	err := admin.AlterQuota(ctx, client.Quota{User: is.User, ClientID: is.ClientID, IP: is.IP}, limits...)
	if err != nil {
		return err
	}
	after := quotaLimits(is)
	for _, key := range limits {
		delete(after, key)
	}
	return a.Say(func(w io.Writer) { cli.WriteChanges(w, quotaSubject(is), quotaLimits(is), after) })
}

func quotaLimits(q client.Quota) map[string]string {
	limits := map[string]string{}
	for key, value := range q.Limits {
		limits[key] = fmt.Sprintf("%.10g", value)
	}
	return limits
}

func quotaSubject(q client.Quota) string {
	var parts []string
	for _, part := range [][2]string{{"user ", q.User}, {"client ID ", q.ClientID}, {"address ", q.IP}} {
		if part[1] != "" {
			parts = append(parts, part[0]+part[1])
		}
	}
	return "the quota of " + strings.Join(parts, " and ")
}
