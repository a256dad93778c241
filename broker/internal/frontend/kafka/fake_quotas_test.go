package kafka

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

func (f *fakeBroker) DescribeQuotas(context.Context, api.QuotaFilter) ([]api.Quota, error) {
	return nil, nil
}
func (f *fakeBroker) AlterQuotas(_ context.Context, changes []api.QuotaChange, _ bool) []error {
	return make([]error, len(changes))
}
func (f *fakeBroker) Throttled(api.Usage) time.Duration { return 0 }
func (f *fakeBroker) Busy() func()                      { return func() {} }
