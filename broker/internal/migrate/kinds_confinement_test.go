package migrate_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/client"
)

// Only a broker that enforces ACLs records that a RabbitMQ permission or tag has allowed something. So this state is in
// the fixtures of tenants.

const (
	managementProtocol = "rabbitmq-http"

	sponsor    = "sponsor" // has the tag administrator and all permissions, but no ACL
	protege    = "protege" // has its password from the sponsor
	laterTopic = "later"
)

// manage creates an object through RabbitMQ's management API, with the certificate in at.
func (s *session) manage(at addresses, path, body string) {
	s.Helper()
	url := "https://" + at.later(managementProtocol) + "/api/" + path
	req := try(http.NewRequestWithContext(s.ctx, http.MethodPut, url, strings.NewReader(body))).must(s)
	transport := &http.Transport{TLSClientConfig: at.tls.Clone(), DisableKeepAlives: true}
	resp := try(transport.RoundTrip(req)).must(s)
	defer resp.Body.Close()
	text := try(io.ReadAll(resp.Body)).must(s)
	equal(s, fmt.Sprintf("status of %s (%s)", path, text), resp.StatusCode, http.StatusCreated)
}

// writeConfinement stores a confined queue, a confined policy, and a password that a tag has allowed. The queues store
// the dead letter of each message before they refuse the message. Their route leads to a topic that is created last.
func writeConfinement(root *session, asSponsor addresses) {
	root.manage(root.at, "users/"+sponsor, fmt.Sprintf(`{"password":%q,"tags":"administrator"}`, password))
	root.manage(root.at, "permissions/%2F/"+sponsor, `{"configure":".*","write":".*","read":".*"}`)
	root.manage(asSponsor, "users/"+protege, fmt.Sprintf(`{"password":%q,"tags":""}`, password))

	const full = `{"durable":true,"arguments":{"x-max-length":0,"x-overflow":"reject-publish-dlx",
		"x-dead-letter-exchange":""%s}}`
	const key = `,"x-dead-letter-routing-key":"` + laterTopic + `"`
	root.manage(asSponsor, "queues/%2F/by-permission", fmt.Sprintf(full, key))
	root.manage(root.at, "queues/%2F/by-acl", fmt.Sprintf(full, key))
	root.manage(root.at, "queues/%2F/by-policy", fmt.Sprintf(full, ""))
	root.manage(asSponsor, "policies/%2F/confined",
		`{"pattern":"^by-policy$","definition":{"dead-letter-routing-key":"`+laterTopic+`"}}`)
	root.createTopic(laterTopic, nil)
}

func checkConfinement(root *session) {
	root.eventually("the policy applies", func() bool {
		for _, q := range try(root.admin.ListRoutedQueues(root.ctx, "/")).must(root) {
			if q.Policy == "confined" {
				return true
			}
		}
		return false
	})
	ch := root.channel("/")
	for _, queue := range []string{"by-permission", "by-policy", "by-acl"} {
		confirm := try(ch.PublishWithDeferredConfirm("", queue, false, false, withBody(queue))).must(root)
		equal(root, "confirmed", try(confirm.WaitContext(root.ctx)).must(root), false)
	}
	root.eventually("a dead letter arrives", func() bool { return len(root.read(laterTopic, 0, false)) > 0 })
	equal(root, "dead letters", valuesOf(root.read(laterTopic, 0, false)), []string{"by-acl"})
}

// checkPasswordSetByTag promotes both users. Only the password that root has set still works then.
func checkPasswordSetByTag(root *session, listAs func(user string) ([]client.TopicSummary, error)) {
	try(listAs(protege)).must(root)
	for _, user := range []string{sponsor, protege} {
		ok(root, root.admin.CreateACLs(root.ctx, client.ACL{Resource: "cluster", Name: api.ClusterName,
			Principal: "User:" + user, Host: "*", Operation: "alter"}))
	}
	try(listAs(sponsor)).must(root)
	_, err := listAs(protege)
	equal(root, "the password from the sponsor is refused", err != nil, true)
}
