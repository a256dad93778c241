package main

import (
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func TestUserDeleteWithACLs(t *testing.T) {
	d := startDev(t, t.TempDir())
	expect := func(code int, args ...string) result {
		t.Helper()
		got := runCLI(t, "password\n", append(args, "--brokers", d.grpc)...)
		if got.code != code {
			t.Fatalf("%q: %+v", args, got)
		}
		return got
	}
	for _, name := range []string{"ada", "bob", "*"} {
		expect(cli.ExitOK, "user", "set", name)
		add := []string{"acl", "add", "--principal", "User:" + name, "--operation", "read"}
		expect(cli.ExitOK, append(add, "--group", hostile)...)
		expect(cli.ExitOK, append(add, "--topic", "secret-", "--prefixed", "--deny")...)
	}
	if got := expect(cli.ExitOK, "user", "delete", "ada").stderr; !strings.Contains(got, "User:ada still has 2 ACLs") ||
		!strings.Contains(got, "--remove-acls") {
		t.Errorf("warning: %q", got)
	}
	for name, deleted := range map[string]string{"ada": "", "bob": "deleted user bob\n"} {
		if got := expect(cli.ExitOK, "user", "delete", name,
			"--remove-acls"); got.stdout != deleted+"removed 2 ACLs of User:"+name+"\n" {
			t.Errorf("%+v", got)
		}
		expect(cli.ExitNotFound, "user", "delete", name, "--remove-acls")
	}
	expect(cli.ExitOK, "user", "delete", "*", "--remove-acls")
	left := expect(cli.ExitOK, "acl", "list").stdout
	if strings.Count(left, "\n") != 3 || strings.Count(left, "User:*") != 2 || !strings.Contains(left, hostileEscaped) {
		t.Errorf("want the two entries of all users: %q", left)
	}
	expect(cli.ExitOK, "user", "set", "ada")
	if got := expect(cli.ExitOK, "user", "delete", "ada"); got.stdout+got.stderr != "deleted user ada\n" {
		t.Errorf("a user without ACLs: %+v", got)
	}
}
