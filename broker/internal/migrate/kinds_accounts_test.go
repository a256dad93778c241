package migrate_test

import (
	"encoding/json"
	"fmt"
	"slices"
)

// accountDefinitions has the form of an export. Its user has no password.
func accountDefinitions(name string) string {
	return fmt.Sprintf(`{
"users": [{"name": %q, "password_hash": "", "hashing_algorithm": "rabbit_password_hashing_sha256",
	"tags": ["monitoring", "own"], "limits": {}}],
"permissions": [{"user": %[1]q, "vhost": "/", "configure": "^(?!amq)", "write": "", "read": ".*"}],
"topic_permissions": [{"user": %[1]q, "vhost": "/", "exchange": "amq.topic", "write": "^{username}", "read": "^a"}]}`,
		name)
}

// writeAccounts stores the tags and permissions of a user, and those of another that it deletes.
func writeAccounts(s *session, name string) {
	s.importDefinitions("", accountDefinitions(name))
	s.importDefinitions("", fmt.Sprintf(`{"users": [{"name": "%s-deleted", "password": %q, "tags": ["administrator"]}]}`,
		name, password))
	ok(s, s.admin.DeleteUser(s.ctx, name+"-deleted"))
}

func checkAccounts(s *session, name string) {
	var got, want struct {
		Users, Permissions []map[string]any
		Topics             []map[string]any `json:"topic_permissions"`
	}
	ok(s, json.Unmarshal(try(s.admin.ExportDefinitions(s.ctx, "")).must(s), &got))
	ok(s, json.Unmarshal([]byte(accountDefinitions(name)), &want))
	own := func(list []map[string]any, field string) []map[string]any {
		return slices.DeleteFunc(list, func(o map[string]any) bool { return o[field] != name && o[field] != name+"-deleted" })
	}
	equal(s, "users", own(got.Users, "name"), want.Users)
	equal(s, "permissions", own(got.Permissions, "user"), want.Permissions)
	equal(s, "topic permissions", own(got.Topics, "user"), want.Topics)
}
