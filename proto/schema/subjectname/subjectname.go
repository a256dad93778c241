// Package subjectname reads the qualified subject names of Confluent's registry.
//
// The name ":.eu:orders" is the subject "orders" in the context ".eu". This package writes a context as the prefix of
// its subjects: ":.eu:", and "" for the default context. That prefix also names the context's configuration.
package subjectname

import "strings"

const (
	// Default is the explicit spelling of the default context.
	Default = ":.:"
	// Global has no subjects. Its configuration applies to all contexts.
	Global = ":.__GLOBAL:"
	// Any stands for all contexts in the prefix of a list.
	Any = ":*:"
)

// IsQualified reports whether a name begins with a context, or with Any.
func IsQualified(name string) bool {
	return strings.HasPrefix(name, ":.") || strings.HasPrefix(name, Any)
}

// Split returns the context of a name, and the subject within it. A context at the end may lack its closing colon.
func Split(name string) (context, subject string) {
	for strings.HasPrefix(name, Default) {
		name = name[len(Default):]
	}
	if !strings.HasPrefix(name, ":.") {
		return "", name
	}
	if end := strings.IndexByte(name[1:], ':'); end >= 0 {
		return name[:end+2], name[end+2:]
	}
	if name == ":." {
		return "", ""
	}
	return name + ":", ""
}

// Context returns the context of a name.
func Context(name string) string {
	context, _ := Split(name)
	return context
}

// IsContext reports whether a name has no subject, and so stands for a context.
func IsContext(name string) bool {
	_, subject := Split(name)
	return subject == ""
}

// Canonical returns the spelling under which a name is stored and listed.
func Canonical(name string) string {
	context, subject := Split(name)
	return context + subject
}

// Within returns the canonical form of a name that is used within a context, such as that of a reference.
func Within(context, name string) string {
	if IsQualified(name) {
		return Canonical(name)
	}
	return context + name
}
