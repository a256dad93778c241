package settings

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// The limits of iceberg.partition.by.
const (
	PartitionFieldsMax  = 8
	PartitionByBytesMax = 1024
)

var (
	callPattern   = regexp.MustCompile(`(?s)^([A-Za-z]+)\s*\((.*)\)$`)
	columnPattern = regexp.MustCompile(`^[\pL\pM\pN_-]+(\.[\pL\pM\pN_-]+)*$`)
)

// ParsePartitionBy reads a value of iceberg.partition.by. Like Spark, it ignores the case of a transform, and accepts
// years, months, days and hours. Only the table's schema tells whether the columns exist and suit their transforms.
func ParsePartitionBy(value string) ([]PartitionField, error) {
	if len(value) > PartitionByBytesMax {
		return nil, fmt.Errorf("it must not be longer than %d bytes", PartitionByBytesMax)
	}
	value = strings.TrimSpace(value)
	if value == "" || strings.EqualFold(value, "none") {
		return nil, nil
	}
	terms := splitTerms(value)
	if len(terms) > PartitionFieldsMax {
		return nil, fmt.Errorf("it must have at most %d terms", PartitionFieldsMax)
	}
	var fields []PartitionField
	for _, term := range terms {
		term = strings.TrimSpace(term)
		f, err := parseTerm(term)
		if err != nil {
			return nil, fmt.Errorf("the term %q is invalid: %w", term, err)
		}
		if slices.ContainsFunc(fields, f.repeats) {
			return nil, fmt.Errorf("the term %q is redundant: an earlier term partitions its column in that way", term)
		}
		fields = append(fields, f)
	}
	return slices.Clip(fields), nil
}

// splitTerms splits at the commas outside parentheses.
func splitTerms(value string) (terms []string) {
	start, inside := 0, false
	for i, c := range value {
		switch {
		case c == '(' || c == ')':
			inside = c == '('
		case c == ',' && !inside:
			terms = append(terms, value[start:i])
			start = i + 1
		}
	}
	return append(terms, value[start:])
}

func parseTerm(term string) (PartitionField, error) {
	call := callPattern.FindStringSubmatch(term)
	if call == nil {
		return fieldOf("identity", term)
	}
	name, args := strings.ToLower(call[1]), call[2]
	switch name {
	case "identity", "year", "years", "month", "months", "day", "days", "hour", "hours":
		return fieldOf(strings.TrimSuffix(name, "s"), args)
	case "bucket", "truncate":
		number, column, found := strings.Cut(args, ",")
		n, err := strconv.ParseInt(strings.TrimSpace(number), 10, 32)
		if !found || err != nil || n < 1 {
			return PartitionField{}, fmt.Errorf("write %s(N, COLUMN), with N from 1 to %d", name, math.MaxInt32)
		}
		return fieldOf(fmt.Sprintf("%s[%d]", name, n), column)
	}
	return PartitionField{}, errors.New("the transforms are identity, year, month, day, hour, bucket and truncate")
}

func fieldOf(transform, column string) (PartitionField, error) {
	column = strings.TrimSpace(column)
	if !columnPattern.MatchString(column) {
		return PartitionField{}, errors.New("a column's name has letters, digits, _ and -, and dots between nested fields")
	}
	return PartitionField{Column: strings.Split(column, "."), Transform: transform}, nil
}

// repeats reports whether two fields cannot be in one partition spec. A column can have only one transform of time.
func (f PartitionField) repeats(other PartitionField) bool {
	return slices.Equal(f.Column, other.Column) && (f.Transform == other.Transform || f.byTime() && other.byTime())
}

func (f PartitionField) byTime() bool {
	return slices.Contains([]string{"year", "month", "day", "hour"}, f.Transform)
}
