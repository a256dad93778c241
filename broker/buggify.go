//go:build buggify

package broker

import (
	"github.com/flotilla-log/flotilla/broker/internal/base/buggify"
	_ "github.com/flotilla-log/flotilla/broker/internal/base/buggify/buggifytest" // turns the switches on
)

func init() { needlessRelay = buggify.New("relay", 4) }
