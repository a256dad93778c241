package acl

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
)

func TestHostsAreComparedAsAddresses(t *testing.T) {
	for _, c := range []struct {
		stored, other string
		covers, same  bool
	}{
		{"0:0:0:0:0:0:0:1", "::1", true, true},
		{"::1", "0:0:0:0:0:0:0:1", true, true},
		{"2001:0DB8::00A", "2001:db8::a", true, true},
		{"[2001:db8::a]", "2001:db8::a", true, true},
		{"::ffff:10.0.0.1", "10.0.0.1", true, true},
		{"10.0.0.1", "::ffff:a00:1", true, true},
		{"FE80::1%eth0", "fe80::1%eth0", true, true},
		{"fe80::1", "fe80::1%eth0", true, false},
		{"*", "::1", true, false},
		{"fe80::1%eth1", "fe80::1%eth0", false, false},
		{"2001:db8::a", "2001:db8::b", false, false},
		{"::1", "127.0.0.1", false, false},
		{"::10.0.0.1", "10.0.0.1", false, false},
		{"[*]", "::1", false, false},
		{"localhost", "::1", false, false},
		{"10.0.0.0/8", "10.1.2.3", true, false},
		{"10.0.0.7/8", "::ffff:10.1.2.3", true, false},
		{"fe80::/10", "fe80::1%eth0", true, false},
		{"10.0.0.0/8", "11.0.0.1", false, false},
		{"::/0", "10.0.0.1", false, false},
		{"0.0.0.0/0", "::1", false, false},
		{"0.0.0.0/0", "", false, false},
		{"10.0.0.0/33", "10.0.0.0", false, false},
	} {
		entry := " User:ada " + c.stored + " read topic t"
		allow, deny := rulesOf(t, "allow"+entry), rulesOf(t, "deny"+entry, "allow User:ada * read topic t")
		if allow.Allows(ada, c.other, api.OpRead, api.ResourceTopic, "t") != c.covers ||
			allow.AllowsSome(ada, c.other, api.OpRead, api.ResourceTopic) != c.covers ||
			deny.Allows(ada, c.other, api.OpRead, api.ResourceTopic, "t") == c.covers {
			t.Errorf("an entry for %s applies to a client at %s: want %t", c.stored, c.other, c.covers)
		}
		filter := api.ACLFilter{Type: api.ResourceAny, Pattern: api.PatternAny, Host: &c.other, Operation: api.OpAny,
			Permission: api.PermissionAny}
		if Matches(filter, parse(t, "allow"+entry)) != c.same {
			t.Errorf("a filter for %s selects an entry for %s: want %t", c.other, c.stored, c.same)
		}
	}
}

func TestMalformedNetworksAreRefused(t *testing.T) {
	for host, valid := range map[string]bool{
		"*": true, "10.0.0.1": true, "localhost": true, "10.0.0.7/8": true, "2001:db8::/32": true,
		"10.0.0.0/33": false, "localhost/8": false, "/10.0.0.1": false, "::ffff:10.0.0.0/104": false,
	} {
		if err := CheckNetwork(host); (err == nil) != valid {
			t.Errorf("%s: %v, want valid: %t", host, err, valid)
		}
	}
}
