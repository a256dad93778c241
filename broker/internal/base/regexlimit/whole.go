package regexlimit

import "regexp"

// CompileWhole is like Compile, but the result matches only a whole text.
func CompileWhole(expr string) (*regexp.Regexp, error) {
	if _, err := Compile(expr); err != nil { // by itself, because ")(" is valid inside a group
		return nil, err
	}
	re, err := regexp.Compile(`^(?:` + expr + `)$`)
	if err != nil { // a quotation that begins with \Q may run to the end of the expression
		return regexp.Compile(`^(?:` + expr + `\E)$`)
	}
	return re, nil
}
