package kafkacheck

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/flotilla-log/flotilla/proto/textfile"
)

// kafkaOptions reads how to log in to a Kafka from a file of properties, as Kafka's own tools take it. An empty name
// is for a Kafka that is open.
func kafkaOptions(file string) ([]kgo.Opt, error) {
	if file == "" {
		return nil, nil
	}
	set, err := readProperties(file)
	if err != nil {
		return nil, err
	}
	var opts []kgo.Opt
	protocol := strings.ToUpper(set["security.protocol"])
	switch protocol {
	case "", "PLAINTEXT", "SASL_PLAINTEXT":
	case "SSL", "SASL_SSL":
		cfg, err := kafkaTLS(set)
		if err != nil {
			return nil, err
		}
		opts = append(opts, kgo.DialTLSConfig(cfg))
	default:
		return nil, fmt.Errorf("security.protocol=%s is not one of PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL", protocol)
	}
	if strings.HasPrefix(protocol, "SASL_") {
		login, err := kafkaLogin(set)
		if err != nil {
			return nil, err
		}
		opts = append(opts, kgo.SASL(login))
	}
	return opts, nil
}

// readProperties reads lines KEY=VALUE; a line that ends with a backslash goes on in the next one.
func readProperties(file string) (map[string]string, error) {
	text, err := textfile.ReadFile(file, textfile.MaxBytes)
	if err != nil {
		return nil, err
	}
	set, whole := map[string]string{}, ""
	lines := bufio.NewScanner(bytes.NewReader(text))
	for lines.Scan() {
		line := strings.TrimSpace(lines.Text())
		if whole == "" && (line == "" || line[0] == '#' || line[0] == '!') {
			continue
		}
		if start, more := strings.CutSuffix(line, `\`); more {
			whole += start
			continue
		}
		key, value, ok := strings.Cut(whole+line, "=")
		if whole = ""; !ok {
			return nil, fmt.Errorf("%s: %q is not KEY=VALUE", file, line)
		}
		set[strings.TrimSpace(key)] = strings.TrimSpace(value)
	}
	return set, lines.Err()
}

// kafkaTLS takes certificates in PEM, in files: Java's own stores need a Java to be read.
func kafkaTLS(set map[string]string) (*tls.Config, error) {
	cfg := &tls.Config{MinVersion: tls.VersionTLS12}
	if file := set["ssl.truststore.location"]; file != "" {
		pem, err := kafkaPEM(set, "truststore")
		if err != nil {
			return nil, err
		}
		if cfg.RootCAs, err = textfile.CertPool(pem); err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
	}
	if set["ssl.keystore.location"] != "" {
		pem, err := kafkaPEM(set, "keystore")
		if err != nil {
			return nil, err
		}
		pair, err := textfile.KeyPair(pem, pem)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", set["ssl.keystore.location"], err)
		}
		cfg.Certificates = []tls.Certificate{pair}
	}
	return cfg, nil
}

func kafkaPEM(set map[string]string, store string) ([]byte, error) {
	if kind := set["ssl."+store+".type"]; !strings.EqualFold(kind, "PEM") {
		return nil, fmt.Errorf(
			"ssl.%s.type=%s: only PEM can be read: 'keytool -exportcert -rfc' and 'openssl pkcs12' make such files",
			store,
			kind,
		)
	}
	return textfile.ReadFile(set["ssl."+store+".location"], textfile.MaxBytes)
}

var jaasWord = regexp.MustCompile(`(username|password)\s*=\s*"((?:[^"\\]|\\.)*)"`)

// kafkaLogin reads sasl.mechanism, and user and password from sasl.jaas.config.
func kafkaLogin(set map[string]string) (sasl.Mechanism, error) {
	said := map[string]string{}
	for _, m := range jaasWord.FindAllStringSubmatch(set["sasl.jaas.config"], -1) {
		said[m[1]] = strings.ReplaceAll(m[2], `\"`, `"`)
	}
	user, password := said["username"], said["password"]
	if user == "" {
		return nil, errors.New(`sasl.jaas.config has no username="..." password="..."`)
	}
	switch mechanism := set["sasl.mechanism"]; mechanism {
	case "PLAIN":
		return plain.Auth{User: user, Pass: password}.AsMechanism(), nil
	case "SCRAM-SHA-256":
		return scram.Auth{User: user, Pass: password}.AsSha256Mechanism(), nil
	case "SCRAM-SHA-512":
		return scram.Auth{User: user, Pass: password}.AsSha512Mechanism(), nil
	default:
		return nil, fmt.Errorf("sasl.mechanism=%s is not one of PLAIN, SCRAM-SHA-256, SCRAM-SHA-512", mechanism)
	}
}
