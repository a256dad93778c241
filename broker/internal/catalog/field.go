package catalog

import (
	"encoding/json"
	"strconv"
	"unicode/utf8"
)

// A field converts between settings and one field of a value. After parse, format must write only keys that were set.
// It may spell a value differently or omit it: Catalog.Strip then keeps the setting as it was written.
type field struct{ parse, format func(Settings) }

func text(key string, p *string) field {
	return field{
		parse: func(set Settings) { *p = set[key] },
		format: func(set Settings) {
			if *p != "" {
				set[key] = *p
			}
		},
	}
}

// optional is a field that is nil unless parse accepts the setting. It is formatted as JSON.
func optional[V any](key string, p **V, parse func(string) (V, bool)) field {
	return field{
		parse: func(set Settings) {
			if v, ok := parse(set[key]); ok && set[key] != "" {
				*p = &v
			}
		},
		format: func(set Settings) {
			if b, err := json.Marshal(*p); *p != nil && err == nil {
				set[key] = string(b)
			}
		},
	}
}

func boolean(key string, p **bool) field {
	return optional(key, p, func(s string) (bool, bool) { return s == "true", s == "true" || s == "false" })
}

// integer reads text that is not a number as 0.
func integer(key string, p **int64) field {
	return optional(key, p, func(s string) (int64, bool) {
		n, _ := strconv.ParseInt(s, 10, 64)
		return n, true
	})
}

func unsigned(key string, p **uint32) field {
	return optional(key, p, func(s string) (uint32, bool) {
		n, err := strconv.ParseUint(s, 10, 32)
		return uint32(n), err == nil
	})
}

// document is a setting that holds JSON.
func document[V any](key string, p **V) field {
	return optional(key, p, func(s string) (v V, ok bool) {
		ok = json.Unmarshal([]byte(s), &v) == nil
		return v, ok
	})
}

// chunked is text that is spread over the settings PREFIX0, PREFIX1 and so on, split between characters.
func chunked(prefix string, p *string) field {
	const chunkBytes = 1024
	return field{
		parse: func(set Settings) {
			for i := 0; ; i++ {
				chunk := set[prefix+strconv.Itoa(i)]
				if chunk == "" || len(chunk) > chunkBytes || !utf8.ValidString(chunk) {
					return
				}
				*p += chunk
			}
		},
		format: func(set Settings) {
			for i, rest := 0, *p; rest != ""; i++ {
				n := min(len(rest), chunkBytes)
				for n < len(rest) && !utf8.RuneStart(rest[n]) {
					n--
				}
				set[prefix+strconv.Itoa(i)], rest = rest[:n], rest[n:]
			}
		},
	}
}
