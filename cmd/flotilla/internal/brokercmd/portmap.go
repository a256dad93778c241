package brokercmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/proto/textfile"
)

const MaxPortMapBytes = 64 << 10

// portMapLine matches "7073=49153" and "7073/tcp -> 0.0.0.0:49153".
var portMapLine = regexp.MustCompile(`^([1-9]\d*)(?:/tcp)?\s*(?:=|->)\s*(?:\S*:)?([1-9]\d*)$`)

// awaitPortMap waits until the file has content that is the same in two consecutive reads, because copying a file into
// a container is not atomic.
func awaitPortMap(ctx context.Context, path string) (map[string]string, error) {
	for previous := ""; ; {
		text, err := readPortMap(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if text != "" && text == previous {
			return parsePortMap(text)
		}
		previous = text
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func readPortMap(path string) (string, error) {
	b, err := textfile.ReadFile(path, MaxPortMapBytes)
	return string(b), err
}

// parsePortMap returns the published ports by listen port. The first line for a port counts: Docker lists IPv4 first.
func parsePortMap(text string) (map[string]string, error) {
	valid := func(port string) bool {
		_, err := strconv.ParseUint(port, 10, 16)
		return err == nil
	}
	ports := map[string]string{}
	for i, line := range strings.Split(text, "\n") {
		if line = strings.TrimSpace(line); line == "" || strings.Contains(line, "/udp") {
			continue
		}
		m := portMapLine.FindStringSubmatch(line)
		if m == nil || !valid(m[1]) || !valid(m[2]) {
			return nil, fmt.Errorf("line %d is not PORT=PUBLISHED, with ports from 1 to 65535", i+1)
		}
		if ports[m[1]] == "" {
			ports[m[1]] = m[2]
		}
	}
	return ports, nil
}
