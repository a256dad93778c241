package cli

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/units"
)

// inSettingUnit converts a duration or size, such as 7d or 10GB, to the plain number that brokers expect for a setting.
// It returns other values unchanged.
func inSettingUnit(key, value string) (string, error) {
	if _, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64); err == nil || !metadata.IsIntegerSetting(key) {
		return value, nil
	}
	switch {
	case strings.HasSuffix(key, ".ms"):
		d, err := units.ParseDuration(value)
		if err == nil && (d < 0 || d%time.Millisecond != 0) { // -1 and 0 have meanings of their own
			err = fmt.Errorf("%q must be a whole number of milliseconds, and not negative", value)
		}
		return strconv.FormatInt(d.Milliseconds(), 10), err
	case strings.HasSuffix(key, ".bytes.per.second"), strings.HasSuffix(key, ".throttled.rate"):
		value = strings.TrimSuffix(value, "/s")
	case !strings.HasSuffix(key, ".bytes"):
		return value, nil
	}
	if _, err := strconv.ParseFloat(strings.TrimSpace(value), 64); err == nil {
		return value, nil // the broker refuses 1.000, which must not become 1 byte
	}
	n, err := units.ParseSize(value)
	return strconv.FormatInt(n, 10), err
}

// ParseSettings reads KEY=VALUE pairs.
func ParseSettings(flag string, pairs []string) (map[string]string, error) {
	settings := map[string]string{}
	for _, pair := range pairs {
		key, value, ok := strings.Cut(pair, "=")
		if !ok || key == "" {
			return nil, UsageErrorf("%s %q is not KEY=VALUE, such as retention.ms=604800000", flag, pair)
		}
		if _, twice := settings[key]; twice {
			return nil, UsageErrorf("%s %s is given twice", flag, key)
		}
		value, err := inSettingUnit(key, value)
		if err != nil {
			return nil, WrapOption(flag+" "+key, err)
		}
		settings[key] = value
	}
	return settings, nil
}
