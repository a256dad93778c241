package console

import (
	"net/http"

	"github.com/flotilla-log/flotilla/broker/api"
)

func init() {
	cases["menu"] = testMenu
	cases["actions follow ACLs"] = testActionsFollowACLs
}

func testMenu(s suite) {
	s.root().shows("/clients", `href="/clients" aria-current="page"`, `href="/" aria-current="true"`, `href="/tenants"`)
	s.tenant("menu").shows("/clients", `href="/topics"`, `!href="/tenants"`, `!href="/backups"`)
}

func testActionsFollowACLs(s suite) {
	maker := s.user("menu-maker", allow(api.OpAll, api.ResourceTopic, "menu-*"))
	maker.shows(preview("create-topic", "topic", "menu-orders"), "flotilla topic create menu-orders")
	maker.shows(maker.does("create-topic", "topic", "menu-orders"), "menu-orders")
	s.audited("menu-maker", "menu-orders")
	if status, page := maker.post("create-topic", "topic", "not-of-menu"); status != http.StatusForbidden {
		s.Errorf("a topic outside the user's ACLs: status %d:\n%s", status, page)
	}
	if topics := maker.broker().Metadata(nil).Topics; len(topics) != 1 {
		s.Errorf("the user sees %v", topics)
	}
}
