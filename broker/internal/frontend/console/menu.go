package console

import "slices"

// menuEntry is a link in the menu.
type menuEntry struct {
	Path, Title string
	Current     bool
	// ofCluster marks a page about the whole cluster, which the users of a tenant cannot use.
	ofCluster bool
}

// menuSections are the first level of the menu. A section leads to its first entry.
var menuSections = []struct {
	title   string
	entries []menuEntry
}{
	{"Cluster", []menuEntry{
		{Path: "/", Title: "Overview"},
		{Path: "/clients", Title: "Connections"},
		{Path: "/tenants", Title: "Tenants", ofCluster: true},
		{Path: "/backups", Title: "Backups", ofCluster: true},
		{Path: "/mirrors", Title: "Mirrors", ofCluster: true},
	}},
	{"Topics", []menuEntry{
		{Path: "/topics", Title: "Topics"},
		{Path: "/readers", Title: "Readers"},
		{Path: "/schemas", Title: "Schemas"},
		{Path: "/tables", Title: "Tables"},
	}},
	{"Records", []menuEntry{{Path: "/records", Title: "Records"}}},
	{"Groups", []menuEntry{{Path: "/groups", Title: "Groups"}}},
	{"Queues", []menuEntry{{Path: "/queues", Title: "Queues"}}},
	{"Protocols", []menuEntry{
		{Path: "/routing", Title: "AMQP"},
		{Path: "/mqtt", Title: "MQTT sessions"},
		{Path: "/mqtt/retained", Title: "Retained messages"},
		{Path: "/pulsar", Title: "Pulsar"},
		{Path: "/kinesis", Title: "Kinesis"},
		{Path: "/route", Title: "Routing dry run"},
	}},
	{"Security", []menuEntry{
		{Path: "/users", Title: "Users"},
		{Path: "/acls", Title: "ACLs"},
		{Path: "/why", Title: "Check access"},
		{Path: "/quotas", Title: "Quotas"},
	}},
	{"Operate", []menuEntry{{Path: "/operate", Title: "Operate"}}},
}

// menu is the navigation of one page.
type menu struct {
	Sections []menuEntry
	Entries  []menuEntry // of the current section, if it has several
}

// menuOf returns the menu of a page. The current entry is the page's own, or else the entry that its tab names.
func menuOf(p page, ofTenant bool) (m menu) {
	current := p.tab
	for _, section := range menuSections {
		if slices.ContainsFunc(section.entries, func(e menuEntry) bool { return e.Path == p.path }) {
			current = p.path
		}
	}
	for _, section := range menuSections {
		var entries []menuEntry
		open := false
		for _, e := range section.entries {
			e.Current = e.Path == current
			open = open || e.Current
			if !ofTenant || !e.ofCluster {
				entries = append(entries, e)
			}
		}
		m.Sections = append(m.Sections, menuEntry{Path: entries[0].Path, Title: section.title, Current: open})
		if open && len(entries) > 1 {
			m.Entries = entries
		}
	}
	return m
}
