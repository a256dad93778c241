//go:build buggify

package broker

import (
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/buggify"
	_ "github.com/flotilla-log/flotilla/broker/internal/base/buggify/buggifytest" // turns the switches on
)

func init() {
	needlessRelay = buggify.New("relay", 4)
	compactEvery = time.Second // removing a tombstone takes several rounds, for which the tests of the binary wait
}
