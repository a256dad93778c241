// Package txnid defines the transactional IDs with which brokers run the transactions of Pulsar clients. Each user has
// PulsarSlots of them. An ID follows from the authenticated user, and no client may name one, so a user can reach only
// its own transactions.
package txnid

import (
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"
)

// PulsarSlots is how many transactional IDs a user has. It is part of the IDs that clients hold.
const PulsarSlots = 4096

// An ID has the form __pulsar-OWNER-SLOT, where OWNER is a hash of the user's stored name, in hexadecimal.
const (
	pulsarPrefix = "__pulsar-"
	ownerBytes   = 16
)

// Pulsar returns one of a user's IDs, without the prefix of the user's tenant.
func Pulsar(user string, slot int) string {
	sum := sha256.Sum256([]byte(user))
	return fmt.Sprintf("%s%x-%d", pulsarPrefix, sum[:ownerBytes], slot)
}

// PulsarSlot returns the slot of an ID without a tenant's prefix. ok is false if the ID has another form.
func PulsarSlot(id string) (slot int, ok bool) {
	rest, ok := strings.CutPrefix(id, pulsarPrefix)
	owner, number, _ := strings.Cut(rest, "-")
	if !ok || len(owner) != 2*ownerBytes {
		return 0, false
	}
	n, err := strconv.ParseUint(number, 10, 16)
	return int(n), err == nil && n < PulsarSlots
}
