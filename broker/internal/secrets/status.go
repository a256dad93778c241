package secrets

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// namedMax bounds the mirrors and users that one warning names.
const namedMax = 100

// Counts returns the number of secrets by state, as this broker sees them. It is the source of a metric.
func (k *Keeper) Counts() map[string]int {
	counts := map[string]int{"clear": 0, "encrypted": 0, "old_key": 0, "unreadable": 0}
	s := k.route.Metadata.Latest()
	for _, secret := range s.Secrets() {
		switch {
		case !secret.Sealed:
			counts["clear"]++
		case !k.route.Metadata.CanOpen(s, secret):
			counts["unreadable"]++
		case secret.KeyID != s.SecretsKey:
			counts["old_key"]++
		default:
			counts["encrypted"]++
		}
	}
	return counts
}

// Warnings are for the cluster's status. A cluster that uses no key is not surveyed.
func (k *Keeper) Warnings(ctx context.Context) []string {
	s := k.route.Metadata.Latest()
	r := report{keyID: s.SecretsKey, byKey: map[string][]metadata.Secret{}}
	own := k.cfg.Keys.IDs()
	for _, secret := range s.Secrets() {
		hasKey := secret.KeyID == "" || slices.Contains(own, secret.KeyID)
		switch {
		case !secret.Sealed:
			r.clear = append(r.clear, secret)
		case hasKey && !k.route.Metadata.CanOpen(s, secret):
			r.corrupt = append(r.corrupt, secret)
		default:
			r.byKey[secret.KeyID] = append(r.byKey[secret.KeyID], secret)
		}
	}
	usesKeys := len(own) > 0 || s.SecretsKey != "" || len(r.byKey) > 0
	if !usesKeys && !k.cfg.AcceptsSignatures {
		r.clear = slices.DeleteFunc(r.clear, func(secret metadata.Secret) bool { return secret.Mirror == "" })
	}
	if usesKeys && s.MaySealSecrets() {
		r.brokers = k.survey(ctx, s)
	}
	return slices.Concat(r.unreadable(), r.files(), r.pending(s.MaySealSecrets()))
}

// report has what the warnings are made from.
type report struct {
	keyID          string
	clear, corrupt []metadata.Secret
	byKey          map[string][]metadata.Secret
	brokers        []keysOf
}

// unreadable names the brokers that lack a key, and what fails on them.
func (r report) unreadable() (warnings []string) {
	for _, id := range slices.Sorted(maps.Keys(r.byKey)) {
		if lacking := r.lacking(id); len(lacking) > 0 {
			warnings = append(warnings, fmt.Sprintf("secrets key %s is missing on %s, so mirrors, SCRAM logins and AWS "+
				"signatures that need it fail there: add the key to --secrets-key-file, or set the credentials of these "+
				"again: %s", id, brokerList(lacking), owners(r.byKey[id])))
		}
	}
	if lacking := r.lacking(r.keyID); r.keyID != "" && len(lacking) > 0 {
		warnings = append(warnings, fmt.Sprintf("passwords and mirror credentials cannot be set through %s: "+
			"--secrets-key-file lacks the cluster's key %s", brokerList(lacking), r.keyID))
	}
	if len(r.corrupt) > 0 {
		warnings = append(warnings, "encrypted secrets are corrupt: set the credentials of these again: "+owners(r.corrupt))
	}
	return warnings
}

func (r report) lacking(keyID string) (ids []api.BrokerID) {
	for _, b := range r.brokers {
		if b.answered && !slices.Contains(b.IDs, keyID) {
			ids = append(ids, b.broker)
		}
	}
	return ids
}

// files names the key files that cannot be read, and those that keep a new key from being used.
func (r report) files() (warnings []string) {
	groups, isNew := map[string][]api.BrokerID{}, false
	for _, b := range r.brokers {
		if b.Error != "" {
			warnings = append(warnings,
				fmt.Sprintf("broker %d keeps its previous secrets keys, because it cannot use the file: %s", b.broker, b.Error))
		}
		has := "key " + b.first()
		if !b.answered {
			has = "no answer"
		} else if b.first() == "" {
			has = "no key"
		}
		groups[has] = append(groups[has], b.broker)
		isNew = isNew || b.first() != "" && b.first() != r.keyID
	}
	if len(groups) < 2 || !isNew && len(r.clear) == 0 {
		return warnings
	}
	var parts []string
	for _, has := range slices.Sorted(maps.Keys(groups)) {
		parts = append(parts, has+" from "+brokerList(groups[has]))
	}
	return append(warnings,
		"encrypting secrets waits until every broker has the same first key in --secrets-key-file: "+
			strings.Join(parts, "; "))
}

// pending names the secrets that are in clear, and the old keys that are still needed. The cluster's key counts as old
// as soon as a broker has another one first, because operators delete a key that the status does not name.
func (r report) pending(levelAllows bool) (warnings []string) {
	isRotating := slices.ContainsFunc(r.brokers, func(b keysOf) bool { return b.first() != "" && b.first() != r.keyID })
	for _, id := range slices.Sorted(maps.Keys(r.byKey)) {
		if (id != r.keyID || isRotating) && len(r.lacking(id)) == 0 {
			warnings = append(warnings,
				fmt.Sprintf("secrets are still encrypted under key %s: keep it in --secrets-key-file", id))
		}
	}
	if len(r.clear) == 0 {
		return warnings
	}
	var kinds []string
	if mirrors := slices.IndexFunc(r.clear, func(s metadata.Secret) bool { return s.Mirror == "" }); mirrors < 0 {
		kinds = append(kinds, owners(r.clear))
	} else {
		kinds = append(kinds, owners(r.clear[:mirrors]), "the signing keys of users")
	}
	remedy := "they are encrypted once every broker has the same --secrets-key-file"
	if !levelAllows {
		remedy += " and the upgrade of all brokers has raised the feature level"
	}
	return append(warnings, fmt.Sprintf("secrets are stored in clear, also in backups (%s): %s",
		strings.TrimPrefix(strings.Join(kinds, ", "), ", "), remedy))
}

// owners names each owner of a sorted list once.
func owners(list []metadata.Secret) string {
	names := make([]string, len(list))
	for i, secret := range list {
		names[i] = secret.Owner()
	}
	names = slices.Compact(names)
	if more := len(names) - namedMax; more > 0 {
		names = append(names[:namedMax], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, ", ")
}

func brokerList(ids []api.BrokerID) string {
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = fmt.Sprint(id)
	}
	if len(ids) == 1 {
		return "broker " + names[0]
	}
	return "brokers " + strings.Join(names, ", ")
}
