package topicname

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

const (
	// VHostPrefix begins the topic names of all virtual hosts but the default one.
	VHostPrefix = "vhost."
	// BytesMax is the length that no result of OfQueue exceeds.
	BytesMax = 249

	defaultVHost = "/"
	escapeMark   = "_-"
)

// OfQueue returns the topic that stores a durable queue of AMQP, STOMP or JMS. The mapping is a stored format.
//
// The topic is NAME in the default virtual host, and vhost.VHOST.NAME in others. A byte that is invalid or ambiguous
// there becomes "_-" and two hexadecimal digits. A result that is too long ends in "_-h" and a hash.
func OfQueue(vhost, name string) string {
	out := make([]byte, 0, 64)
	reserved := -1 // the byte to escape in a name that has another meaning
	switch {
	case vhost != defaultVHost:
		out = append(out, VHostPrefix...)
		for i := range len(vhost) {
			out = appendEscaped(out, vhost, i, vhost[i] == '.')
		}
		out = append(out, '.')
	case strings.HasPrefix(name, VHostPrefix):
		reserved = len(VHostPrefix) - 1
	case strings.HasPrefix(name, "__"), name == ".", name == "..":
		reserved = 0
	}
	for i := range len(name) {
		out = appendEscaped(out, name, i, i == reserved)
	}
	if len(out) > BytesMax {
		sum := sha256.Sum256(out)
		suffix := escapeMark + "h" + hex.EncodeToString(sum[:20])
		return string(out[:BytesMax-len(suffix)]) + suffix
	}
	if string(out) == name {
		return name // saves an allocation
	}
	return string(out)
}

// appendEscaped appends s[i].
func appendEscaped(out []byte, s string, i int, force bool) []byte {
	const digits = "0123456789abcdef"
	c := s[i]
	valid := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '.' || c == '_' || c == '-'
	if valid && !force && !strings.HasSuffix(s[:i+1], escapeMark) {
		return append(out, c)
	}
	return append(append(out, escapeMark...), digits[c>>4], digits[c&15])
}

// UnescapeQueue reverses OfQueue for the default virtual host. Of a name that was too long, it returns the beginning.
func UnescapeQueue(topic string) (name string, whole bool) {
	for {
		plain, rest, escaped := strings.Cut(topic, escapeMark)
		name += plain
		if !escaped {
			return name, true
		}
		c, err := hex.DecodeString(rest[:min(2, len(rest))])
		if err != nil || len(c) == 0 {
			return name, false
		}
		name, topic = name+string(c), rest[2:]
	}
}
