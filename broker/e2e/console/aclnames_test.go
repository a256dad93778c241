package console

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
)

func init() { cases["names in deletions of ACLs"] = testNamesInDeletionsOfACLs }

// testNamesInDeletionsOfACLs begins with an effective entry, and one that matches nothing and has the same shown name.
func testNamesInDeletionsOfACLs(s suite) {
	const name, stored, list = "twins:eu", "twins_-3aeu", "/acls?find=twins-reader"
	s.user("twins-reader", allow(api.OpRead, api.ResourceTopic, name), allow(api.OpRead, api.ResourceTopic, stored))
	fields := func(name string) []string {
		return []string{"principal", "User:twins-reader", "operation", "read", "resource", "topic", "name", name}
	}
	root := s.root()
	root.shows(list, "name="+stored, "name=twins%3Aeu")
	root.shows(preview("delete-acl", fields(stored)...), "--topic "+stored, "!matches nothing")

	page := root.shows(preview("delete-acl", fields(name)...), "matches nothing")
	for range 2 { // a repeated confirmation must spare the effective entry
		root.does("delete-acl", slices.Concat(fields(name), pinsOf(page))...)
	}
	root.shows(list, name, "!"+stored, "!matches nothing")

	page = root.shows(preview("delete-acl", fields(name)...), "--topic "+name, "!matches nothing")
	root.does("delete-acl", slices.Concat(fields(name), pinsOf(page))...)
	root.shows(list, "!"+name)
}
