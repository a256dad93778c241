package applications

import (
	"slices"
	"strings"
	"testing"
)

const (
	noTokens = "Flotilla has no delegation tokens, and Kafka refuses them on a listener without authentication."
	noVoters = "Flotilla's brokers choose their metadata voters themselves, and it has no separate controllers."
)

// excluded has the reason why no scenario calls any overload of a method.
var excluded = map[string]string{
	"Admin.createDelegationToken":   noTokens,
	"Admin.describeDelegationToken": noTokens,
	"Admin.expireDelegationToken":   noTokens,
	"Admin.renewDelegationToken":    noTokens,
	"Admin.addRaftVoter":            noVoters,
	"Admin.removeRaftVoter":         noVoters,
	"Admin.unregisterController":    noVoters,
}

// checkMethods runs after the scenarios. The drivers list the clients' methods by reflection.
func checkMethods(t *testing.T, d drivers) {
	var names []string
	for _, library := range []string{"java", "python"} {
		c, err := d.connect(t.Context(), library, nil)
		if err != nil {
			t.Fatal(err)
		}
		uncalled, err := c.ask(t.Context(), library, "uncalled")
		c.Close()
		if err != nil {
			t.Fatal(err)
		}
		for _, method := range uncalled {
			name, _, _ := strings.Cut(method, "(")
			names = append(names, name)
			if excluded[name] == "" {
				t.Errorf("%s: %s is neither called by a scenario nor excluded", library, method)
			}
		}
	}
	for name := range excluded {
		if !slices.Contains(names, name) {
			t.Errorf("%s is excluded, but is called or does not exist", name)
		}
	}
}
