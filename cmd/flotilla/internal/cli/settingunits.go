package cli

import "github.com/flotilla-log/flotilla/broker/input"

// ParseSettings reads the KEY=VALUE pairs of a flag.
func ParseSettings(flag string, pairs []string) (map[string]string, error) {
	settings, err := input.Settings(pairs)
	if err != nil {
		return nil, UsageErrorf("%s %w", flag, err)
	}
	return settings, nil
}
