package dispatch_test

import (
	"testing"

	"github.com/flotilla-log/flotilla/scripts/leaks"
)

func TestMain(m *testing.M) { leaks.Main(m, leaks.OfBrokers()...) }
