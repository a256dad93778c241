package mosquitto

import (
	"fmt"
	"hash/crc32"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/eclipse/paho.golang/packets"
)

const (
	// statisticPayload stands for the value of any statistic.
	statisticPayload = "(statistic)"
	// shownLines is how many lines of one connection and rank an answer has in full.
	shownLines = 12
)

func flagged(set bool, word string) string {
	if set {
		return word
	}
	return ""
}

func word(text string) string {
	if quoted := strconv.Quote(text); text == "" || strings.Contains(text, " ") || quoted[1:len(quoted)-1] != text {
		return quoted
	}
	return text
}

func shownPayload(b []byte) string {
	if len(b) > 60 {
		return fmt.Sprintf("(%d bytes, CRC %08x)", len(b), crc32.ChecksumIEEE(b))
	}
	return word(string(b))
}

func isStatistic(topic string) bool {
	return strings.HasPrefix(topic, "$SYS/broker/") && !strings.HasPrefix(topic, "$SYS/broker/connection/")
}

var (
	productVersion = regexp.MustCompile(`^(mosquitto|flotilla) version .+`)
	decimals       = regexp.MustCompile(`\.[0-9]{2}$`)
	digits         = regexp.MustCompile(`[0-9]+`)
)

// shapeOf returns the format of a statistic's value.
func shapeOf(value []byte) string {
	text := productVersion.ReplaceAllString(string(value), "PRODUCT version V")
	return word(digits.ReplaceAllString(decimals.ReplaceAllString(text, ".DD"), "N"))
}

func (c *connection) describe(p *packets.Publish, payload string) string {
	return strings.Join(strings.Fields(fmt.Sprintf("publish %s %s qos=%d %s %s %s", word(c.session.shown(p.Topic)),
		payload, p.QoS, flagged(p.Retain, "retain"), flagged(p.Duplicate, "dup"), c.properties(p.Properties))), " ")
}

func (c *connection) outcome(code byte, p *packets.Properties) string {
	return flagged(code != 0, fmt.Sprintf("0x%02x ", code)) + c.properties(p)
}

func number[T byte | uint16 | uint32 | int](name string, n *T) string {
	if n == nil {
		return ""
	}
	return fmt.Sprintf("%s=%d", name, *n)
}

// properties describes all properties. The library keeps only the last subscription identifier. A reason string is an
// error text, so it is reported only on request, and without its wording.
func (c *connection) properties(p *packets.Properties) string {
	if p == nil {
		return ""
	}
	text := func(name, value string) string { return flagged(value != "", name+"="+word(value)) }
	words := []string{
		number("format", p.PayloadFormat), c.expiry(p.MessageExpiry), text("type", p.ContentType),
		text("response", c.session.shown(p.ResponseTopic)), text("correlation", string(p.CorrelationData)),
		number("sub-id", p.SubscriptionIdentifier), number("alias", p.TopicAlias),
		number("session-expiry", p.SessionExpiryInterval), flagged(p.AssignedClientID != "", "assigned-id"),
		number("keep-alive", p.ServerKeepAlive), text("method", p.AuthMethod), text("data", string(p.AuthData)),
		text("response-info", p.ResponseInfo), text("server", p.ServerReference),
		number("receive-max", p.ReceiveMaximum), number("alias-max", p.TopicAliasMaximum),
		number("packet-max", p.MaximumPacketSize), number("qos-max", p.MaximumQOS),
		number("retain-available", p.RetainAvailable), number("wildcards", p.WildcardSubAvailable),
		number("sub-ids", p.SubIDAvailable), number("shared", p.SharedSubAvailable),
		flagged(p.ReasonString != "" && c.options.Bool("reasons"), "reason-string"),
	}
	for _, user := range p.User {
		words = append(words, "user="+word(user.Key+":"+user.Value))
	}
	return strings.Join(words, " ")
}

// expiry rounds the remaining time up to a multiple of 1000 s. If the connection has the option aged, it also says
// whether the server has subtracted at least that many seconds.
func (c *connection) expiry(seconds *uint32) string {
	if seconds == nil {
		return ""
	}
	rounded := (int(*seconds) + 999) / 1000 * 1000
	aged := c.options.Int("aged", 0)
	return fmt.Sprintf("expiry=%d %s", rounded, flagged(aged > 0 && rounded-int(*seconds) >= aged, "aged"))
}

// shortened replaces the middle of a long list with its length and its checksum.
func shortened(lines []string) []string {
	if len(lines) <= shownLines {
		return lines
	}
	middle := lines[2 : len(lines)-1]
	summary := fmt.Sprintf("(%d more, CRC %08x)", len(middle), crc32.ChecksumIEEE([]byte(strings.Join(middle, "\n"))))
	return slices.Concat(lines[:2], []string{summary}, lines[len(lines)-1:])
}
