package properties

import (
	"fmt"
	"regexp"
	"strings"
)

// A trace has the same IDs in W3C Trace Context and in AWS X-Ray:
//
//	00-5759e988bd862e3fe1be46a994272793-53995c3f42cd8ad8-01
//	Root=1-5759e988-bd862e3fe1be46a994272793;Parent=53995c3f42cd8ad8;Sampled=1
var traceparent = regexp.MustCompile(`^00-([0-9a-f]{8})([0-9a-f]{24})-([0-9a-f]{16})-[0-9a-f]([0-9a-f])$`)

// fromXRay returns nil unless the header names a trace and a parent.
func fromXRay(header string) []byte {
	root, parent, flags := "", "", "00"
	for field := range strings.SplitSeq(header, ";") {
		switch name, value, _ := strings.Cut(strings.TrimSpace(field), "="); {
		case name == "Root":
			root = strings.Replace(strings.TrimPrefix(value, "1-"), "-", "", 1)
		case name == "Parent":
			parent = value
		case name == "Sampled" && value == "1":
			flags = "01"
		}
	}
	if b := fmt.Appendf(nil, "00-%s-%s-%s", root, parent, flags); traceparent.Match(b) {
		return b
	}
	return nil
}

// XRay returns the trace context in the format of AWS X-Ray, or "" if there is no valid one.
func (s *Set) XRay() string {
	parts := traceparent.FindSubmatch(s.values[TraceContext])
	if parts == nil {
		return ""
	}
	sampled := 0
	if strings.Contains("13579bdf", string(parts[4])) { // the lowest bit of the flags
		sampled = 1
	}
	return fmt.Sprintf("Root=1-%s-%s;Parent=%s;Sampled=%d", parts[1], parts[2], parts[3], sampled)
}
