package metrics

import (
	"slices"

	dto "github.com/prometheus/client_model/go"

	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// gatherWithoutTenants leaves out the series of tenants and of their objects.
func (s *Set) gatherWithoutTenants() ([]*dto.MetricFamily, error) {
	ofTenant := func(l *dto.LabelPair) bool {
		return l.GetName() == "tenant" || tenancy.Of(l.GetValue()) != tenancy.Default
	}
	families, err := s.registry.Gather()
	for _, f := range families {
		f.Metric = slices.DeleteFunc(f.Metric, func(m *dto.Metric) bool { return slices.ContainsFunc(m.Label, ofTenant) })
	}
	return slices.DeleteFunc(families, func(f *dto.MetricFamily) bool { return len(f.Metric) == 0 }), err
}
