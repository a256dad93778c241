package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
)

var (
	mqttSessions = mqttDesc("mqtt_sessions",
		"MQTT sessions that are connected or offline. Only the MQTT coordinator reports them.", "state")
	mqttWaiting = mqttDesc("mqtt_waiting_connections",
		"MQTT connections that wait for an earlier one with their client ID. Only the MQTT coordinator reports them.")
	mqttBudget = mqttDesc("mqtt_budget_used_ratio",
		"Used part of the default tenant's budget for MQTT sessions or retained messages. At 1, new ones are refused.",
		"budget")
	mqttTenantBudget = mqttDesc("tenant_mqtt_budget_used_ratio",
		"Used part of a tenant's budget for MQTT sessions or retained messages. At 1, new ones are refused.",
		"budget", "tenant")
	mqttRefusals = mqttDesc("mqtt_budget_refusals_total",
		"MQTT connections, subscriptions, messages and deliveries that were refused because a budget was full.")
	mqttBridged = mqttDesc("mqtt_bridge_messages_total",
		"Messages that were passed on between MQTT and amq.topic, or stayed on their own side: denied by an ACL, unfit "+
			"for the other side, or refused by a queue after they were passed on.", "to", "outcome")
)

func mqttDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(prometheus.BuildFQName(namespace, "", name), help, labels, nil)
}

// LookAtMQTT registers the metrics of MQTT. Each scrape calls look.
func (s *Set) LookAtMQTT(look func() mqtt.Usage) { s.registry.MustRegister(mqttCollector{look}) }

type mqttCollector struct{ look func() mqtt.Usage }

// Describe implements prometheus.Collector.
func (mqttCollector) Describe(ch chan<- *prometheus.Desc) {
	all := []*prometheus.Desc{mqttSessions, mqttWaiting, mqttBudget, mqttTenantBudget, mqttRefusals, mqttBridged}
	for _, d := range all {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c mqttCollector) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	u := c.look()
	ch <- prometheus.MustNewConstMetric(mqttRefusals, prometheus.CounterValue, float64(u.Refusals))
	for _, b := range u.Bridged {
		ch <- prometheus.MustNewConstMetric(mqttBridged, prometheus.CounterValue, float64(b.Messages), b.To, b.Outcome)
	}
	if u.State == nil {
		return
	}
	gauge(mqttSessions, float64(u.State.Connected), "connected")
	gauge(mqttSessions, float64(u.State.Offline), "offline")
	gauge(mqttWaiting, float64(u.State.Waiting))
	for _, b := range u.State.Budgets {
		for budget, ratio := range map[string]float64{"sessions": b.Sessions, "retained": b.Retained} {
			if b.Tenant == "" {
				gauge(mqttBudget, ratio, budget)
			} else {
				gauge(mqttTenantBudget, ratio, budget, b.Tenant)
			}
		}
	}
}
