//go:build !linux

package ownership

// birthTime returns 0, because a copy can keep the birth time on other systems.
func birthTime(string) int64 { return 0 }
