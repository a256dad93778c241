package harness

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// seedsFile has the golden traces of generated scenarios. The other files of testdata are written by hand.
const seedsFile = "testdata/seeds.txt"

// traceFile is one file of scenarios.
type traceFile struct {
	path      string
	scenarios []Scenario
}

func (f traceFile) name() string { return strings.TrimSuffix(filepath.Base(f.path), ".txt") }

func (f traceFile) write() error {
	var texts []string
	for _, scenario := range f.scenarios {
		texts = append(texts, scenario.String())
	}
	return os.WriteFile(f.path, []byte(strings.Join(texts, "\n")), 0o644)
}

func readTraceFiles() ([]traceFile, error) {
	paths, err := filepath.Glob("testdata/*.txt")
	if err != nil {
		return nil, err
	}
	var files []traceFile
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		scenarios, err := parse(string(text))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		files = append(files, traceFile{path: path, scenarios: scenarios})
	}
	return files, nil
}

// parse reads scenarios in the format that Scenario describes.
func parse(text string) ([]Scenario, error) {
	var p parser
	for i, line := range strings.Split(text, "\n") {
		if err := p.read(strings.TrimSpace(line)); err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	if len(p.comments) > 0 {
		return nil, errMisplacedComment
	}
	return p.scenarios, nil
}

var errMisplacedComment = errors.New("a comment must stand before the name of a scenario")

type parser struct {
	scenarios []Scenario
	comments  []string // of the next scenario
}

func (p *parser) read(line string) error {
	first, rest, _ := strings.Cut(line, " ")
	switch {
	case line == "":
		return nil
	case strings.HasPrefix(line, "#"):
		p.comments = append(p.comments, line)
		return nil
	case first == "==":
		name, exclusive := strings.CutSuffix(rest, " exclusive")
		p.scenarios = append(p.scenarios, Scenario{Comments: p.comments, Name: name, Exclusive: exclusive})
		p.comments = nil
		return nil
	case len(p.comments) > 0:
		return errMisplacedComment
	case len(p.scenarios) == 0:
		return errors.New("a step must follow the name of a scenario")
	}
	scenario := &p.scenarios[len(p.scenarios)-1]
	if first == "=" || first == "!" || first == "~" {
		return scenario.addAnswer(first, rest)
	}
	words, err := splitWords(rest)
	scenario.Steps = append(scenario.Steps, Step{Verb: first, Words: words})
	return err
}

func (s *Scenario) addAnswer(mark, line string) error {
	if len(s.Steps) == 0 {
		return errors.New("an answer must follow a step")
	}
	step := &s.Steps[len(s.Steps)-1]
	switch {
	case mark == "=":
		step.Real = append(step.Real, line)
	case mark == "!":
		step.Kept = line
	case step.Kept == "":
		return errors.New("an answer of Flotilla must follow the ID of a kept difference")
	default:
		step.Flotilla = append(step.Flotilla, line)
	}
	return nil
}

// splitWords splits at spaces. A word may end in a quoted part, which has Go's syntax.
func splitWords(text string) ([]string, error) {
	var words []string
	for {
		text = strings.TrimLeft(text, " ")
		if text == "" {
			return words, nil
		}
		end := strings.IndexAny(text, ` "`)
		if end < 0 {
			return append(words, text), nil
		}
		word := text[:end]
		text = text[end:]
		if text[0] == '"' {
			quoted, err := strconv.QuotedPrefix(text)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", text, err)
			}
			value, _ := strconv.Unquote(quoted)
			word += value
			text = text[len(quoted):]
		}
		words = append(words, word)
	}
}
