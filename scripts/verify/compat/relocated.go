package main

import "strings"

// relocated has the present place of each internal package that has moved since the release, and whose types appear in
// released signatures. Programs cannot import such a package, so its path may change. Its types are still compared.
// Empty this table at a release.
var relocated = map[string]string{}

// presentPath returns the import path that a package of the release has today.
func (r *release) presentPath(released string) string {
	if to, ok := relocated[strings.TrimPrefix(released, r.module+"/")]; ok {
		return r.module + "/" + to
	}
	return released
}

// has reports whether a package of today was part of the release.
func (r *release) has(present string) bool {
	for released := range r.files {
		if r.presentPath(released) == present {
			return true
		}
	}
	return false
}
