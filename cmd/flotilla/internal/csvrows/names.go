package csvrows

import (
	"encoding/csv"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// ParseColumns reads the value of --columns, which is one row of CSV. It returns nil for the empty string.
func ParseColumns(list string) ([]string, error) {
	if list == "" {
		return nil, nil
	}
	rows, err := csv.NewReader(strings.NewReader(list)).ReadAll()
	if err != nil || len(rows) != 1 || countFilled(rows[0]) == 0 {
		return nil, errors.New("write the names as one row of CSV, such as id,name")
	}
	names := namesIn(rows[0])
	for i, unique := range uniqueNames(names, len(names)) {
		if names[i] != "" && names[i] != unique {
			return nil, fmt.Errorf("two columns are named %.60q", names[i])
		}
	}
	return names, nil
}

// nameIn also removes a byte-order mark, which each of several joined files may have.
func nameIn(cell string) string {
	return strings.TrimSpace(strings.TrimPrefix(cell, cli.ByteOrderMark))
}

func namesIn(cells []string) []string {
	names := make([]string, len(cells))
	for i, cell := range cells {
		names[i] = nameIn(cell)
	}
	return names
}

// uniqueNames returns at least width names. A column without one is named after its position, as in column3, and a
// repeated name gets a number, as in price_2. The first column with each name keeps it.
func uniqueNames(names []string, width int) []string {
	unique := make([]string, max(width, len(names)))
	copy(unique, names)
	taken, uses := map[string]bool{}, map[string]int{}
	for _, name := range names {
		taken[name] = true
	}
	kept := map[string]bool{"": true}
	for i, name := range unique {
		if !kept[name] {
			kept[name] = true
			continue
		}
		if name == "" {
			name = fmt.Sprintf("column%d", i+1)
		}
		unique[i] = name
		for taken[unique[i]] {
			uses[name]++
			unique[i] = fmt.Sprintf("%s_%d", name, uses[name]+1)
		}
		taken[unique[i]] = true
	}
	return unique
}

func (r *Reader) setColumns(names []string) error {
	if len(names) > columnsMax {
		return fmt.Errorf("the header has more than %d columns", columnsMax)
	}
	r.header = uniqueNames(names, 0)
	for i, name := range names {
		switch {
		case i == 0 && r.HasIndex:
		case name == "":
			r.header[i] = ""
		case name != r.header[i]:
			r.Repeated = append(r.Repeated, name)
			r.warnings.Printf("repeated column names are numbered, so the second %.60q becomes %.64q", name, r.header[i])
		}
	}
	r.Columns = slices.DeleteFunc(slices.Clone(r.header), func(name string) bool { return name == "" })
	return nil
}
