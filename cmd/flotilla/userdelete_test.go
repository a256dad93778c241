package main

import (
	"strings"
	"testing"
)

func TestUserDeleteWithACLs(t *testing.T) {
	d := startDev(t, t.TempDir())
	cli := func(code int, args ...string) result {
		t.Helper()
		got := runCLI(t, "password\n", append(args, "--brokers", d.grpc)...)
		if got.code != code {
			t.Fatalf("%q: %+v", args, got)
		}
		return got
	}
	for _, name := range []string{"ada", "bob", "*"} {
		cli(exitOK, "user", "set", name)
		add := []string{"acl", "add", "--principal", "User:" + name, "--operation", "read"}
		cli(exitOK, append(add, "--group", hostile)...)
		cli(exitOK, append(add, "--topic", "secret-", "--prefixed", "--deny")...)
	}
	if got := cli(exitOK, "user", "delete", "ada").stderr; !strings.Contains(got, "User:ada still has 2 ACLs") ||
		!strings.Contains(got, "--remove-acls") {
		t.Errorf("warning: %q", got)
	}
	for _, name := range []string{"ada", "bob"} {
		if got := cli(exitOK, "user", "delete", name, "--remove-acls"); got.stdout != "removed 2 ACLs of User:"+name+"\n" {
			t.Errorf("%+v", got)
		}
		cli(exitNotFound, "user", "delete", name, "--remove-acls")
	}
	cli(exitOK, "user", "delete", "*", "--remove-acls")
	left := cli(exitOK, "acl", "list").stdout
	if strings.Count(left, "\n") != 3 || strings.Count(left, "User:*") != 2 || !strings.Contains(left, hostileEscaped) {
		t.Errorf("want the two entries of all users: %q", left)
	}
	cli(exitOK, "user", "set", "ada")
	if got := cli(exitOK, "user", "delete", "ada"); got.stdout+got.stderr != "" {
		t.Errorf("a user without ACLs: %+v", got)
	}
}
