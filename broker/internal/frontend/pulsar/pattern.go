package pulsar

import (
	"encoding/binary"
	"encoding/hex"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar/admin"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/proto/record/crc"
)

const (
	patternBytesMax = 512
	// patternSizeMax limits the operators, characters and class ranges of a pattern, with repetitions written out.
	patternSizeMax = 2000
	// classRunesPerElement makes room for Unicode classes such as \p{L}, which has over 600 ranges.
	classRunesPerElement = 8
)

// pattern selects persistent topics by TENANT/NAMESPACE/TOPIC, without a partition's suffix.
type pattern struct {
	whole *regexp.Regexp
	size  int
}

// compilePattern accepts RE2, as Pulsar's brokers do. After a refusal the client matches the names itself.
func compilePattern(text string) (pattern, error) {
	if len(text) > patternBytesMax {
		return pattern{}, refuse(wire.NotAllowed, "a watcher's pattern may have %d bytes", patternBytesMax)
	}
	text = strings.Replace(text, "persistent://", "", 1)
	parsed, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return pattern{}, refuse(wire.NotAllowed, "a watcher's pattern must have RE2 syntax: %v", err)
	}
	if strings.Contains(text, "&&") { // both dialects accept it, with different meanings
		return pattern{}, refuse(wire.NotAllowed, "a watcher's pattern cannot intersect character classes")
	}
	size := patternSize(parsed)
	if size > patternSizeMax {
		return pattern{}, refuse(wire.NotAllowed, "a watcher's pattern may have %d elements", patternSizeMax)
	}
	// The empty group rules out the one-pass form of an anchored pattern, which copies a class for each group around it.
	whole, err := regexp.Compile("()" + text)
	if err != nil {
		return pattern{}, err
	}
	whole.Longest()
	return pattern{whole, size}, nil
}

func patternSize(re *syntax.Regexp) int {
	size := 1 + len(re.Rune)
	if re.Op == syntax.OpCharClass {
		size = 2 + len(re.Rune)/classRunesPerElement
	}
	for _, sub := range re.Sub {
		size += patternSize(sub) * max(re.Min, re.Max, 1)
	}
	return size
}

func (p pattern) matches(n admin.Name) bool {
	path := n.Tenant + "/" + n.Namespace + "/" + n.Local
	return !n.NonPersistent && p.whole.FindString(path) == path
}

// hashTopics sorts the names, and returns the hash that clients compare with their own.
func hashTopics(names []string) string {
	slices.Sort(names)
	return hex.EncodeToString(binary.LittleEndian.AppendUint32(nil, crc.Sum([]byte(strings.Join(names, ",")))))
}
