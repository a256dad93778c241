package filter

import (
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/proto/record"
)

// message has the attributes of the examples in Google's documentation, and one that was overwritten.
var message = record.Record{Headers: []record.HeaderField{
	{Key: "domain", Value: []byte("org")}, {Key: "domain", Value: []byte("com")}, {Key: "iana.org/language_tag",
		Value: []byte("en")},
	{Key: "empty"}, {Key: "ce-type", Value: []byte("a/b")}, {Key: "quote", Value: []byte(`a "b"`)},
}}

func TestFilters(t *testing.T) {
	for text, want := range map[string]bool{
		"":                                               true,
		`attributes:domain`:                              true,
		`attributes:"iana.org/language_tag"`:             true,
		`attributes:'domain'`:                            true,
		`attributes:empty`:                               true,
		`attributes.ce-type = "a/b"`:                     true,
		`attributes:missing`:                             false,
		`attributes.domain = "com"`:                      true,
		`attributes.domain="org"`:                        false,
		`attributes."domain" = "com"`:                    true,
		`attributes.domain != "com"`:                     false,
		`attributes.domain != "net"`:                     true,
		`attributes.missing = ""`:                        false,
		`attributes.missing != "com"`:                    true,
		`attributes.empty = ""`:                          true,
		`attributes.quote = "a \"b\""`:                   true,
		`attributes.domain = "\x63om"`:                   true,
		`hasPrefix(attributes.domain, "co")`:             true,
		`hasPrefix(attributes.domain,"om")`:              false,
		`hasPrefix(attributes.missing, "")`:              false,
		`NOT attributes:domain`:                          false,
		`-attributes:missing`:                            true,
		`NOT (attributes:domain AND attributes:missing)`: true,
		`attributes:domain AND attributes:missing`:       false,
		`attributes:domain AND attributes:empty AND NOT attributes:missing`:                                true,
		`attributes:missing OR attributes:domain`:                                                          true,
		`(attributes:missing OR attributes:domain) AND hasPrefix(attributes."iana.org/language_tag", "e")`: true,
	} {
		f, err := Parse(text)
		if err != nil {
			t.Errorf("%s: %v", text, err)
		} else if f.Match(&message) != want {
			t.Errorf("%s: %v", text, !want)
		}
	}
}

func TestBadFilters(t *testing.T) {
	for text, want := range map[string]string{
		`domain = "com"`:                                    "byte 1",
		`attributes`:                                        "the end",
		`attributes.domain`:                                 "= or !=",
		`attributes.domain = com`:                           `"com", and a quoted string`,
		`attributes.domain == "com"`:                        "byte 20",
		`attributes.domain = "com`:                          "a closing quote",
		`attributes.domain = "\q"`:                          "escapes",
		`attributes:iana.org/x`:                             "AND, OR or the end",
		`attributes:a AND attributes:b OR attributes:c`:     "parentheses",
		`(attributes:a`:                                     ")",
		`hasPrefix(attributes.a)`:                           ",",
		`attributes:a AND`:                                  "the end",
		`attributes:a attributes:b`:                         "byte 14",
		`attributes:"` + strings.Repeat("a", TextMax) + `"`: "at most",
		strings.Repeat("(", TextMax):                        "the end",
		strings.Repeat("NOT ", TextMax/4):                   "the end",
		"attributes:a AND \xff":                             "byte 18",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: %v, which does not say %q", text, err, want)
		}
	}
}

// FuzzParse: whatever is taken can be used.
func FuzzParse(f *testing.F) {
	f.Add(`NOT (attributes:a OR attributes."b" != '\n') AND -hasPrefix(attributes.c, "d")`)
	f.Fuzz(func(t *testing.T, text string) {
		if filter, err := Parse(text); err == nil {
			filter.Match(&message)
		}
	})
}
