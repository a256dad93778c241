package broker

import (
	"fmt"
	"strings"
)

// credentialWarnings names the files of other services' credentials and keys that this broker has refused.
func (b *Broker) credentialWarnings() (warnings []string) {
	add := func(what string, err error) {
		if err != nil {
			line := fmt.Sprintf("broker %d keeps its previous %s: %.1000v", b.cfg.ID, what, err)
			warnings = append(warnings, strings.ToValidUTF8(line, "?"))
		}
	}
	add("credentials for the object store", b.storeCredentials.Refused())
	add("credentials for the Iceberg catalog", b.catalogCredentials.Refused())
	add("token keys", b.logins.CheckTokenKeys(b.ctx))
	return warnings
}
