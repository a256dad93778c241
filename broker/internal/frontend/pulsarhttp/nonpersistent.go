package pulsarhttp

import (
	"slices"
	"strings"
)

// nonPersistentCalls are the names of the routes that also serve non-persistent topics.
var nonPersistentCalls = []string{"Lookup", "ListTopics", "CreateTopic", "GetPartitions", "AddPartitions",
	"DeleteTopic", "Unload", "Stats", "ListSubscriptions", "DeleteSubscription"}

func nonPersistentRoutes(all []route) (list []route) {
	for _, r := range all {
		if strings.Contains(r.pattern, "/persistent/") && slices.Contains(nonPersistentCalls, r.name) {
			r.pattern = strings.Replace(r.pattern, "/persistent/", "/non-persistent/", 1)
			list = append(list, r)
		}
	}
	return list
}

// nonPersistent reports whether the request's route is one of nonPersistentRoutes.
func (q *request) nonPersistent() bool { return strings.Contains(q.Pattern, "/non-persistent/") }
