package brokercmd

import (
	"crypto/tls"
	"io"
	"net/netip"
	"path/filepath"
	"testing"

	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func TestDevAddresses(t *testing.T) {
	dir := t.TempDir()
	ports := filepath.Join(dir, "ports")
	write(t, ports, "7072/udp -> 0.0.0.0:9\r\n7073/tcp -> 0.0.0.0:41\n7073/tcp -> [::]:9\n\n7083=42\n7093 = 43")
	for host, want := range map[string]string{"ci": "ci:41", "2001:db8::1": "[2001:db8::1]:41"} {
		o := devOptions{dir: dir, portBase: 7070, secure: true, log: logOptions{"info", cli.OutputText},
			network: devNetwork{"0.0.0.0", host, ports}}
		configs, err := devConfigs(&cli.App{Stderr: io.Discard}, o)
		if err == nil {
			err = o.network.publish(t.Context(), configs)
		}
		if err != nil {
			t.Fatal(err)
		}
		c := configs[0]
		if c.AdvertiseKafkaAddr != want || c.AdvertiseGRPCAddr != "" || c.SQSAddr != "0.0.0.0:7075" ||
			c.PeerAddr != "127.0.0.1:7071" {
			t.Errorf("%s: %+v", host, c)
		}
		cert, err := tls.LoadX509KeyPair(filepath.Join(c.TLSDir, secure.CertFile), filepath.Join(c.TLSDir, secure.KeyFile))
		if err != nil || cert.Leaf.VerifyHostname(host) != nil {
			t.Errorf("no certificate for %s: %v", host, err)
		}
	}
}

func FuzzPortMap(f *testing.F) {
	f.Add("7073/tcp -> [::]:49153\n7083=1")
	f.Fuzz(func(t *testing.T, text string) {
		ports, _ := parsePortMap(text)
		for _, port := range ports {
			if addr, err := netip.ParseAddrPort("127.0.0.1:" + port); err != nil || addr.Port() == 0 {
				t.Errorf("accepted port %q", port)
			}
		}
	})
}
