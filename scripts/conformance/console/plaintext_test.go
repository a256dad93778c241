package browsertest

import (
	"strings"
)

// remoteHost is a name for loopback. Browsers relax their rules for cookies and headers at 127.0.0.1, but not here.
const remoteHost = "console.test"

// plaintext logs in with TLS, and then at the same host without.
func (s *site) plaintext(first *tab) {
	defer first.front()
	addr := strings.Replace(s.MetricsAddr(0), "127.0.0.1", remoteHost, 1)
	var p *tab
	for _, scheme := range []string{"https://", "http://"} {
		p = openURL(s.t, s.browser, scheme+addr)
		p.front()
		p.fill("User", operatorUser)
		p.fill("Password", s.password)
		p.follow("Log in")
		p.sees("Log out")
	}
	p.visit("/clients?user=" + operatorUser)
	p.seesRow("console", "TLS")
	p.seesRow("console", "unencrypted")
	p.snapshot("plaintext")
	p.followAt(`//tr[contains(., "unencrypted")]//a`)
	p.sees("encryption none")
	p.leave(func() { p.click("Log out") })
	p.visit("/clients")
	p.sees("Log in")
	for _, complaint := range p.heard() {
		if !strings.Contains(complaint, "Cross-Origin-Opener-Policy") { // browsers apply it only with TLS
			s.t.Errorf("the browser's console has: %s", complaint)
		}
	}
}
