package mq

import "maps"

// PolicyDefinitions has the definitions of the policy and the operator policy that apply to a queue. Both are shared
// with other queues, and nil if no such policy applies.
type PolicyDefinitions struct{ Regular, Operator Table }

// Effective merges the definitions as RabbitMQ does. The caller must not change the result.
func (d PolicyDefinitions) Effective() Table {
	if len(d.Operator) == 0 {
		return d.Regular
	}
	merged := Table{}
	maps.Copy(merged, d.Regular)
	for key, value := range d.Operator {
		if operatorWins(key, d.Regular[key], value) {
			merged[key] = value
		}
	}
	return merged
}

// operatorWins reports whether the value of an operator policy replaces that of a policy, which is nil if it has none.
// The stricter of two limits applies, so an operator policy never lifts a limit.
func operatorWins(key string, regular, operator any) bool {
	own, isNumber := Integer(regular)
	imposed, _ := Integer(operator)
	switch {
	case !isNumber, key == "queue-version":
		return true
	case key == "target-group-size", own < 0, imposed < 0: // a negative delivery limit is no limit
		return imposed > own
	}
	return imposed < own
}
