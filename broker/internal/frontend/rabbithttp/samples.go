package rabbithttp

import (
	"net/url"
	"strings"
	"time"
)

func (q *request) statisticsDisabled() bool { return q.URL.Query().Get("disable_stats") == "true" }

// applyStatisticsOptions removes the rates from a result, or adds samples to them, as the query asks.
func (q *request) applyStatisticsOptions(result any) {
	query, disabled, now := q.URL.Query(), q.statisticsDisabled(), time.Now()
	for _, o := range objectsOf(result) {
		if disabled {
			delete(o, "message_stats")
		}
		for _, part := range []any{o, o["message_stats"], o["queue_totals"]} {
			fields, _ := part.(object)
			for key := range fields {
				if name, ok := ratedFigure(fields, key); ok && disabled {
					delete(fields, key)
				} else if ok && wantsSamples(query, name) {
					addSample(fields[key].(object), fields[name], now)
				}
			}
		}
	}
}

// ratedFigure returns the name of the figure whose rate is in a field. Other fields have the same suffix.
func ratedFigure(o object, key string) (name string, ok bool) {
	name, ok = strings.CutSuffix(key, detailsSuffix)
	details, _ := o[key].(object)
	return name, ok && details["rate"] != nil
}

// wantsSamples reports whether the query has the pair of parameters that asks for the history of a figure.
func wantsSamples(query url.Values, figure string) bool {
	prefix := "msg_rates"
	if strings.HasPrefix(figure, "messages") {
		prefix = "lengths"
	} else if strings.HasSuffix(figure, "_oct") {
		prefix = "data_rates"
	}
	return query.Has(prefix+"_age") && query.Has(prefix+"_incr")
}

// addSample gives a history that has only the present value, because brokers keep no earlier ones.
func addSample(details object, value any, now time.Time) {
	details["samples"] = []object{{"sample": value, "timestamp": now.UnixMilli()}}
	details["avg"], details["avg_rate"] = value, details["rate"]
}
