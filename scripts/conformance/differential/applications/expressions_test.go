package applications

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// evaluate is "java EXPRESSION" or "python EXPRESSION".
func (s *session) evaluate(call harness.Call) ([]string, error) {
	words, err := s.ask(call.Context, call.Verb, "eval", strings.Join(call.Words, " "))
	if err != nil || strings.HasPrefix(words[0], "error ") {
		return words, err
	}
	decoder := json.NewDecoder(strings.NewReader(strings.ReplaceAll(words[0], s.namespace, "$")))
	decoder.UseNumber()
	var value any
	err = decoder.Decode(&value)
	if err != nil || value == nil {
		return nil, err
	}
	return wrap(render(value)), nil
}

// observe is "observe java|python EXPRESSION".
func (s *session) observe(call harness.Call) (lines []string, err error) {
	call.Step = harness.NewStep(call.Words[0], call.Words[1:]...)
	seen := call.Settle(func() []string {
		lines, err = s.evaluate(call)
		call.Pause(call.Quiet() / 4)
		return lines
	})
	return seen, err
}

var (
	otherScenario = regexp.MustCompile(`n[0-9a-z]{8}x[0-9]{6}`)
	// foreign matches the resources of other scenarios, and the internal topics.
	foreign    = regexp.MustCompile(otherScenario.String() + `|__[a-z]`)
	timestamps = regexp.MustCompile(`\b[0-9]{13}\b`)
	// chosen matches the fields whose values a server chooses. Only whether they have a value is compared.
	chosen = regexp.MustCompile(`(?i)^(.*epoch|(cluster|consumer|member|producer|coordinator|controller|leader|` +
		`generation)_?id|id|leader|documentation)$`)
)

// render shows a result without what differs from run to run. It sorts lists, except those of records.
func render(value any) string {
	var items []string
	switch v := value.(type) {
	case nil:
		return "null"
	case []any:
		items = slices.DeleteFunc(each(v, render), foreign.MatchString)
		if len(items) > 0 && !strings.Contains(items[0], "|") {
			slices.Sort(items)
		}
		return "[" + strings.Join(items, ", ") + "]"
	case map[string]any:
		for name, field := range v {
			if !foreign.MatchString(name) {
				items = append(items, name+"="+renderField(name, field))
			}
		}
		slices.Sort(items)
		return "{" + strings.Join(items, " ") + "}"
	}
	return timestamps.ReplaceAllStringFunc(fmt.Sprint(value), func(digits string) string {
		if isRecent(number(digits)) {
			return "now"
		}
		return fmt.Sprintf("first%+d", number(digits)-firstTimestamp)
	})
}

func renderField(name string, value any) string {
	text := render(value)
	absent := slices.Contains([]string{"", "null", "-1", "nobody"}, text) || strings.HasPrefix(text, "error ")
	if absent || !chosen.MatchString(name) || strings.HasPrefix(text, "{") || otherScenario.MatchString(text) {
		return text
	}
	return "*"
}

// The IDs of members and clusters are random text in Base64, of which one in 500 has the prefix of an internal topic.
func TestRenderKeepsMemberWithUnderscoresInItsID(t *testing.T) {
	members := []any{
		map[string]any{"consumerId": "q3Zk__bT0aGx1vPo9LmN2w"},
		map[string]any{"name": "__consumer_offsets"},
		map[string]any{"id": "nmyfmwauix000029t"},
	}
	if got, want := render(members), "[{consumerId=*}]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// wrap breaks a text into lines that fit a trace file.
func wrap(text string) []string {
	var lines []string
	for word := range strings.FieldsSeq(text) {
		if last := len(lines) - 1; last >= 0 && len(lines[last])+len(word) < 115 {
			lines[last] += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	return lines
}
