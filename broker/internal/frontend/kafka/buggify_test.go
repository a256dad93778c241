package kafka

import _ "github.com/flotilla-log/flotilla/broker/internal/base/buggify/buggifytest" // rare paths run in these tests
