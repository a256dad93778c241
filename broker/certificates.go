package broker

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metrics"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/membership"
)

// tlsNeeds is what other brokers and clients expect of this broker's TLS files.
func (b *Broker) tlsNeeds() secure.Needs {
	needs := secure.Needs{Broker: fmt.Sprint(b.cfg.ID)}
	needs.Gossips = slices.ContainsFunc(b.members.Load().Members(), func(m membership.Member) bool {
		return m.ID != int32(b.cfg.ID) && m.State == membership.Alive
	})
	if n := b.nodeRef.Load(); n != nil {
		needs.Alone = !needs.Gossips && len(n.Latest().Brokers) == 1
	}
	for _, addr := range append(slices.Sorted(maps.Values(b.kafkaAddrs())), b.grpcAddr) {
		if host, _, err := net.SplitHostPort(addr); err == nil {
			needs.Hosts = append(needs.Hosts, host)
		}
	}
	return needs
}

// tlsFindings is what the cluster's status says about this broker's TLS files. A refused file is a problem, which
// stops a rolling restart, because a start would load it. A coming expiry is only a warning. So is an unused
// certificate, because a company's bundle may have one for good.
func (b *Broker) tlsFindings() (problems, warnings []string) {
	if b.security == nil {
		return nil, nil
	}
	add := func(isProblem bool, format string, args ...any) {
		line := strings.ReplaceAll(strings.ToValidUTF8(fmt.Sprintf(format, args...), "?"), "\n", "; ")
		if isProblem {
			problems = append(problems, line)
		} else {
			warnings = append(warnings, line)
		}
	}
	for _, err := range b.security.Refused() {
		add(!errors.Is(err, secure.ErrHost), "broker %d keeps its previous %.1000v", b.cfg.ID, err)
	}
	for _, file := range []string{secure.CAFile, secure.CertFile} {
		if err := errors.Join(b.security.Unused(file)...); err != nil {
			add(false, "broker %d cannot use a part of %s: %.1000v", b.cfg.ID, file, err)
		}
	}
	now := time.Now()
	for _, e := range b.security.Expiries() {
		if now.After(e.At) {
			add(e.Role != secure.RoleOtherCA, "broker %d: %s", b.cfg.ID, expiryText(e, "expired"))
		} else if now.After(e.Due) {
			add(false, "broker %d: %s", b.cfg.ID, expiryText(e, "expires"))
		}
	}
	return problems, warnings
}

func expiryText(e secure.Expiry, verb string) string {
	when := verb + " at " + e.At.UTC().Format(time.RFC3339)
	switch e.Role {
	case secure.RoleBroker:
		return "its certificate " + when + ": replace tls.crt and tls.key"
	case secure.RoleIssuer:
		return fmt.Sprintf("the certificate of its issuer %.200q %s: renew or rotate that CA", e.Subject, when)
	}
	return fmt.Sprintf("the CA certificate %.200q %s: renew it, or remove it from ca.crt", e.Subject, when)
}

func (b *Broker) tlsProblems() (problems []api.PartitionProblem) {
	lines, _ := b.tlsFindings()
	for _, line := range lines {
		problems = append(problems, api.ClusterProblem("%s", line))
	}
	return problems
}

func (b *Broker) tlsWarnings() []string {
	_, warnings := b.tlsFindings()
	return warnings
}

// logTLSFindings logs the findings that are not among the known ones, and returns all.
func (b *Broker) logTLSFindings(known []string) []string {
	all := slices.Concat(b.tlsFindings())
	for _, line := range all {
		if !slices.Contains(known, line) {
			b.log.Warn("the TLS files need attention; a restart is not needed", "dir", b.cfg.TLSDir, "reason", line)
		}
	}
	return all
}

func (b *Broker) tlsMetrics() metrics.TLS {
	files := metrics.TLS{RefusedFiles: len(b.security.Refused())}
	for _, e := range b.security.Expiries() {
		files.Certificates = append(files.Certificates, metrics.Certificate{Role: e.Role, Due: e.Due, Expires: e.At})
	}
	return files
}
