package admin

import (
	"cmp"

	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// NameFor returns the Pulsar name of a topic that a caller has found in a list. An operator of the default tenant finds
// the topics of other tenants under those tenants' names. NameFor returns false if Pulsar's clients cannot name it.
func NameFor(listed string) (Name, bool) {
	key, local := tenancy.Split(listed)
	n, ok := nameOf(local)
	if key != tenancy.Default && n.Tenant == Public {
		n.Tenant = key.Name()
	}
	return n, ok
}

// Managed reports whether Pulsar has created a topic or set its policies. topic is the stored name.
func Managed(all catalog.Catalog, topic string) bool {
	return topicObjects.Version(all.Of(catalog.Topic(topic)), "") != 0
}

// PoliciesOf returns a topic's own policies, and those that apply with the policies of its namespace. topic is the
// stored name. PoliciesOf checks no ACLs.
func PoliciesOf(all catalog.Catalog, topic string) (own, inForce Policies, _ error) {
	key, local := tenancy.Split(topic)
	n, found := nameOf(local)
	if !found {
		return own, inForce, nil
	}
	ofTopic, topicErr := topicObjects.Get(all.Of(catalog.Topic(topic)), "")
	namespace := scope{key: key, prefix: n.Tenant}.object(n.Namespace)
	inherited, namespaceErr := namespaces.Get(all.Of(catalog.Cluster()), namespace)
	return ofTopic.Value.Policies, applied(ofTopic, inherited.Value), cmp.Or(topicErr, namespaceErr)
}
