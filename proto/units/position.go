package units

import (
	"fmt"
	"strconv"
	"strings"
)

// ParsePosition parses the position of a record, PARTITION@OFFSET. It also accepts PARTITION:OFFSET.
func ParsePosition(text string) (partition int32, offset int64, _ error) {
	before, after, found := strings.Cut(text, "@")
	if !found {
		before, after, _ = strings.Cut(text, ":")
	}
	p, errPartition := strconv.ParseUint(strings.TrimSpace(before), 10, 31)
	o, errOffset := strconv.ParseUint(strings.TrimSpace(after), 10, 63)
	if errPartition != nil || errOffset != nil {
		return 0, 0, fmt.Errorf("%.100q is not PARTITION@OFFSET: write, for example, 3@1207", text)
	}
	return int32(p), int64(o), nil
}
