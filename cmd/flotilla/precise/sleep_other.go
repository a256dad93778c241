//go:build !linux

package precise

import "time"

// Sleep is time.Sleep on this system.
func Sleep(d time.Duration) { time.Sleep(d) }
