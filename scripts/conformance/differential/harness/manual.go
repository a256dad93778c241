package harness

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

const (
	listFile = "differences.yaml"
	// minorPage has the differences that cannot change an application.
	minorPage = "differences.md"
)

// keptDifference is an entry of differences.yaml. Its texts are Markdown.
type keptDifference struct {
	ID string `yaml:"id"`
	// Page is the protocol's file in docs/reference. Links in the texts are relative to it.
	Page     string `yaml:"page"`
	Subject  string `yaml:"subject"`
	Real     string `yaml:"real"`
	Flotilla string `yaml:"flotilla"`
	Reason   string `yaml:"reason"`
	// Untested says why no golden trace shows the difference.
	Untested string `yaml:"untested"`
	// Clients is set if the difference can change an application. It names the test or the scenario that shows what a
	// real client does then. Such an entry stands on the protocol's reference page, and any other on minorPage.
	Clients string `yaml:"clients"`
}

func readList(folder string) ([]keptDifference, error) {
	text, err := os.ReadFile(filepath.Join(folder, listFile))
	if err != nil {
		return nil, err
	}
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	var list []keptDifference
	err = decoder.Decode(&list)
	return list, err
}

// shownDifferences returns the IDs that the golden traces name, and an error for each such step that does not differ.
func shownDifferences(files []traceFile) (map[string]bool, []error) {
	var errs []error
	shown := map[string]bool{}
	for _, file := range files {
		for _, scenario := range file.scenarios {
			for _, step := range scenario.Steps {
				if step.Kept == "" {
					continue
				}
				shown[step.Kept] = true
				if slices.Equal(step.Real, step.Flotilla) {
					errs = append(errs, fmt.Errorf("%s: %s does not differ at %q", scenario.Name, step.Kept, step))
				}
			}
		}
	}
	return shown, errs
}

// checkList requires that each entry has a reason, and that the entries and the golden traces refer to each other.
func checkList(list []keptDifference, files []traceFile) error {
	shown, errs := shownDifferences(files)
	for _, d := range list {
		switch {
		case slices.Contains([]string{d.ID, d.Page, d.Subject, d.Real, d.Flotilla, d.Reason}, ""):
			errs = append(errs, fmt.Errorf("%q needs an id, a page, a subject, both behaviors and a reason", d.ID))
		case strings.Contains(strings.ToLower(d.Reason), "not implemented"):
			errs = append(errs, fmt.Errorf("%s: that something is not implemented is no reason to differ", d.ID))
		case shown[d.ID] == (d.Untested != ""):
			errs = append(errs, fmt.Errorf("%s needs either a golden trace or a reason why it is untested", d.ID))
		}
		delete(shown, d.ID)
	}
	for id := range shown {
		errs = append(errs, fmt.Errorf("a golden trace names %s, which is not in %s", id, listFile))
	}
	return errors.Join(errs...)
}

// checkSharedList requires that the differences in the golden traces are in the list of another suite.
func checkSharedList(t *testing.T, folder string, files []traceFile) {
	list, err := readList(folder)
	if err != nil {
		t.Fatal(err)
	}
	shown, errs := shownDifferences(files)
	for _, d := range list {
		delete(shown, d.ID)
	}
	for id := range shown {
		errs = append(errs, fmt.Errorf("a golden trace names %s, which is not in %s/%s", id, folder, listFile))
	}
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// checkManual compares the tables of differences in the manual with the list.
func checkManual(t *testing.T, server string, files []traceFile) {
	list, err := readList(".")
	if err == nil {
		err = checkList(list, files)
	}
	if err != nil {
		t.Fatal(err)
	}
	pages := map[string][]keptDifference{}
	for _, d := range list {
		pages[d.Page] = append(pages[d.Page], d)
	}
	folder, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range slices.Sorted(maps.Keys(pages)) {
		var major, minor []keptDifference
		for _, d := range pages[page] {
			if d.Clients != "" {
				major = append(major, d)
			} else {
				minor = append(minor, d)
			}
		}
		source := fmt.Sprintf("scripts/conformance/differential/%s/%s", filepath.Base(folder), listFile)
		if err := checkTable(page, source, table(server, major)); err != nil {
			t.Errorf("%s: %v", page, err)
		}
		if err := checkTable(minorPage, source+" for "+page, relink(table(server, minor), page)); err != nil {
			t.Errorf("%s: %v", minorPage, err)
		}
	}
}

// relink makes the links of a protocol's reference page work on minorPage.
func relink(text, page string) string {
	return strings.ReplaceAll(text, "](#", "]("+page+"#")
}

func table(server string, list []keptDifference) string {
	if len(list) == 0 {
		return ""
	}
	cell := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	text := fmt.Sprintf("| Subject | In %s | In Flotilla | Reason |\n|---|---|---|---|\n", server)
	for _, d := range list {
		text += fmt.Sprintf("| %s | %s | %s | %s |\n", cell(d.Subject), cell(d.Real), cell(d.Flotilla), cell(d.Reason))
	}
	return text
}

// checkTable compares the table below the comment that names its source. With -update it replaces that table.
func checkTable(page, source, want string) error {
	path := filepath.Join(root, "docs", "reference", page)
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	comment := fmt.Sprintf("<!-- Generated from %s. -->\n\n", source)
	before, after, ok := strings.Cut(string(text), comment)
	if !ok {
		return fmt.Errorf("the page lacks the comment that precedes the table: %q", comment)
	}
	for strings.HasPrefix(after, "|") {
		_, after, _ = strings.Cut(after, "\n")
	}
	after = strings.TrimLeft(after, "\n")
	if want != "" && after != "" {
		after = "\n" + after
	}
	current := before + comment + want + after
	if *updateFlag {
		return os.WriteFile(path, []byte(current), 0o644)
	}
	if current != string(text) {
		return errors.New("the table of differences is stale: run 'make docs'")
	}
	return nil
}
