//go:build !linux

package netns

import "syscall"

// holderAttributes is never reached, because Enter fails.
func holderAttributes() *syscall.SysProcAttr { return nil }
