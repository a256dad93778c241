package harness

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Scenario is a list of steps, with the answers to them if they are known. In a file it looks like this:
//
//	# A comment on the scenario.
//	== name [exclusive]
//	verb argument option=value option="a quoted value"
//	  = a line of the real server's answer
//	  ! the ID of a kept difference
//	  ~ a line of Flotilla's answer, where that difference applies
type Scenario struct {
	Comments []string
	Name     string
	// Exclusive scenarios change the whole server, for instance with an alarm. No other scenario runs beside them.
	Exclusive bool
	Steps     []Step
}

// Step is one action of a client.
type Step struct {
	Verb string
	// Words are the arguments and the options (name=value) in their order, without quotes.
	Words []string
	// Real is the real server's answer.
	Real []string
	// Kept names an entry of differences.yaml, and Flotilla is the answer that Flotilla gives instead of Real.
	Kept     string
	Flotilla []string
}

// NewStep makes a step for a generator. It leaves out empty words, so that an option can be conditional.
func NewStep(verb string, words ...string) Step {
	return Step{Verb: verb, Words: slices.DeleteFunc(slices.Clone(words), func(w string) bool { return w == "" })}
}

// Arg returns argument i, counted from 0, or "". Options do not count.
func (s Step) Arg(i int) string {
	if args := s.Args(); i < len(args) {
		return args[i]
	}
	return ""
}

// Args returns the words that are not options.
func (s Step) Args() []string { return slices.DeleteFunc(slices.Clone(s.Words), isOption) }

// Options returns the name and the value of each option, in their order.
func (s Step) Options() [][2]string {
	var options [][2]string
	for _, word := range s.Words {
		if name, value, ok := strings.Cut(word, "="); ok {
			options = append(options, [2]string{name, value})
		}
	}
	return options
}

// Lookup returns the value of an option, and whether the step has the option.
func (s Step) Lookup(name string) (string, bool) {
	for _, word := range s.Words {
		if value, ok := strings.CutPrefix(word, name+"="); ok {
			return value, true
		}
	}
	return "", false
}

// Option returns the value of an option, or "".
func (s Step) Option(name string) string {
	value, _ := s.Lookup(name)
	return value
}

// Bool reports whether an option is "true".
func (s Step) Bool(name string) bool { return s.Option(name) == "true" }

// Int returns the value of an option, or otherwise if the step has no such number.
func (s Step) Int(name string, otherwise int) int {
	n, err := strconv.Atoi(s.Option(name))
	if err != nil {
		return otherwise
	}
	return n
}

func isOption(word string) bool { return strings.Contains(word, "=") }

// String returns the step's line, without the answers.
func (s Step) String() string {
	line := s.Verb
	for _, word := range s.Words {
		if name, value, ok := strings.Cut(word, "="); ok && (name == "" || quote(name) == name) {
			line += " " + name + "=" + quote(value)
		} else {
			line += " " + quote(word)
		}
	}
	return line
}

func quote(text string) string {
	quoted := strconv.Quote(text)
	if text == "" || strings.Contains(text, " ") || quoted[1:len(quoted)-1] != text {
		return quoted
	}
	return text
}

// expected returns the answer that Flotilla must give.
func (s Step) expected() []string {
	if s.Kept != "" {
		return s.Flotilla
	}
	return s.Real
}

// String returns the scenario as it stands in a file.
func (s Scenario) String() string {
	var text strings.Builder
	for _, comment := range s.Comments {
		fmt.Fprintln(&text, comment)
	}
	text.WriteString("== " + s.Name)
	if s.Exclusive {
		text.WriteString(" exclusive")
	}
	text.WriteString("\n")
	for _, step := range s.Steps {
		fmt.Fprintln(&text, step)
		text.WriteString(marked("=", step.Real))
		if step.Kept != "" {
			text.WriteString(marked("!", []string{step.Kept}))
			text.WriteString(marked("~", step.Flotilla))
		}
	}
	return text.String()
}

func marked(mark string, lines []string) string {
	var text strings.Builder
	for _, line := range lines {
		fmt.Fprintf(&text, "  %s %s\n", mark, line)
	}
	return text.String()
}

// withSteps returns a copy of the scenario that has other steps.
func (s Scenario) withSteps(steps []Step) Scenario {
	s.Steps = slices.Clone(steps)
	return s
}
