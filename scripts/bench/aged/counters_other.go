//go:build !linux

package main

import "errors"

// counter stands for a performance counter of Linux. Other systems have none.
type counter struct{}

func openCounters([]int) map[string]*counter { return nil }

func (*counter) read() (uint64, error) { return 0, errors.ErrUnsupported }

func (*counter) close() {}
