//go:build !linux

package brokercmd

func wakeLess() {}
