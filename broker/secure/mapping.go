package secure

import (
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Mapping makes user names from the subjects of certificates, as Kafka's ssl.principal.mapping.rules do (KIP-371). The
// first rule that matches counts. Without any rule, the name is the common name, or the whole subject where there is
// none.
type Mapping struct{ rules []rule }

// rule replaces a subject that matches as a whole. Without a pattern it is DEFAULT: the subject as it is.
type rule struct {
	pattern     *regexp.Regexp
	replacement string
	change      func(string) string
}

// Names has the Mapping of each listener by the listener's name. That of "" is for all that have none of their own.
type Names map[string]Mapping

// ParseNames reads rules for all listeners, and LISTENER=RULES for one. Errors wrap ErrMapping.
func ParseNames(list []string) (Names, error) {
	n := Names{}
	for _, s := range list {
		listener, rules, one := strings.Cut(s, "=")
		if !one || strings.Contains(listener, ":") { // the = is in a rule
			listener, rules = "", s
		}
		if _, twice := n[listener]; twice {
			return nil, fmt.Errorf("%w: duplicate rules for listener %q", ErrMapping, listener)
		}
		m, err := ParseMapping(rules)
		if err != nil {
			return nil, err
		}
		n[listener] = m
	}
	return n, nil
}

// Of returns the Mapping of a listener.
func (n Names) Of(listener string) Mapping {
	if m, ok := n[listener]; ok {
		return m
	}
	return n[""]
}

// ErrMapping is wrapped by the errors of ParseMapping.
var ErrMapping = errors.New("certificate name mapping rules")

// ParseMapping reads rules, separated by commas: DEFAULT, or RULE:pattern/replacement/ with L or U behind it for lower
// or upper case. Within a pattern or replacement, \/ stands for a slash.
func ParseMapping(s string) (Mapping, error) {
	var m Mapping
	for rest := strings.TrimSpace(s); rest != ""; {
		if after, ok := strings.CutPrefix(rest, "DEFAULT"); ok {
			m.rules, rest = append(m.rules, rule{}), after
		} else {
			r, after, err := parseRule(rest)
			if err != nil {
				return Mapping{}, err
			}
			m.rules, rest = append(m.rules, r), after
		}
		rest = strings.TrimSpace(rest)
		after, comma := strings.CutPrefix(rest, ",")
		if rest != "" && !comma {
			return Mapping{}, fmt.Errorf("%w: a comma is missing before %q", ErrMapping, rest)
		}
		rest = strings.TrimSpace(after)
	}
	return m, nil
}

// group finds $1 and its like, which Go's regexp would read together with letters that follow.
var group = regexp.MustCompile(`\$(\d)`)

func parseRule(s string) (r rule, rest string, err error) {
	rest, ok := strings.CutPrefix(s, "RULE:")
	pattern, rest, first := cutSlash(rest)
	replacement, rest, second := cutSlash(rest)
	if !ok || !first || !second {
		return r, "", fmt.Errorf("%w: %q is neither DEFAULT nor RULE:pattern/replacement/", ErrMapping, s)
	}
	if r.pattern, err = regexp.Compile("^(?:" + pattern + ")$"); err != nil {
		return r, "", fmt.Errorf("%w: %w", ErrMapping, err)
	}
	r.replacement, r.change = group.ReplaceAllString(replacement, "$${$1}"), func(s string) string { return s }
	for letter, change := range map[string]func(string) string{"L": strings.ToLower, "U": strings.ToUpper} {
		if after, ok := strings.CutPrefix(rest, letter); ok {
			return rule{r.pattern, r.replacement, change}, after, nil
		}
	}
	return r, rest, nil
}

// cutSlash cuts at the first slash without a backslash before it.
func cutSlash(s string) (before, after string, ok bool) {
	for i := 0; i < len(s); i++ {
		switch s[i] {
		case '\\':
			i++
		case '/':
			return strings.ReplaceAll(s[:i], `\/`, "/"), s[i+1:], true
		}
	}
	return s, "", false
}

// of returns the name of a certificate's user; empty: it names nobody.
func (m Mapping) of(c *x509.Certificate) string {
	if len(m.rules) == 0 && c.Subject.CommonName != "" {
		return c.Subject.CommonName
	}
	return m.name(subjectOf(c))
}

// subjectOf writes each attribute without a short name, such as DC or emailAddress, as OID=#hex. Stored ACLs and the
// operators' rules have that form, whereas pkix.Name.String writes such a value as text.
func subjectOf(c *x509.Certificate) string {
	subject := c.Subject
	subject.Names = slices.Clone(subject.Names)
	for i, attribute := range subject.Names {
		der, err := asn1.Marshal(attribute.Value)
		if err == nil {
			subject.Names[i].Value = asn1.RawValue{FullBytes: der}
		}
	}
	return subject.String()
}

// name is that of a subject; empty if no rule matches.
func (m Mapping) name(subject string) string {
	if len(m.rules) == 0 {
		return subject
	}
	for _, r := range m.rules {
		if r.pattern == nil {
			return subject
		}
		if at := r.pattern.FindStringSubmatchIndex(subject); at != nil {
			return r.change(string(r.pattern.ExpandString(nil, r.replacement, subject, at)))
		}
	}
	return ""
}
