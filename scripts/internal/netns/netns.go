// Package netns runs brokers in network namespaces, and makes the links between them fail. It needs Linux and root.
package netns

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"syscall"

	"github.com/flotilla-log/flotilla/scripts/procs"
)

// insideEnv tells the program, started again, that it is in namespaces of its own.
const insideEnv = "CHAOS_INSIDE"

// Entered reports whether the program runs in the namespaces that Enter made.
func Entered() bool { return os.Getenv(insideEnv) != "" }

// Enter starts the program again as the same process, in a network and a mount namespace of its own: whatever
// it sets up there is gone when it ends, however it ends. An error says that this is not possible here.
func Enter() error {
	if Entered() {
		return command("ip", "link", "set", "lo", "up")
	}
	for _, tool := range []string{"unshare", "nsenter", "ip"} {
		if _, err := exec.LookPath(tool); err != nil {
			return err
		}
	}
	if err := command("unshare", "--net", "--mount", "--", "true"); err != nil {
		return err
	}
	path, err := exec.LookPath("unshare")
	if err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	argv := append([]string{"unshare", "--net", "--mount", "--", self}, os.Args[1:]...)
	return syscall.Exec(path, argv, append(os.Environ(), insideEnv+"=1"))
}

func command(argv ...string) error {
	out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(argv, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}

// Network gives each broker a network namespace with two links: one to clients, one to the other brokers, each on a
// bridge. So a broker can be cut off from its peers while clients still reach it.
type Network struct {
	holders []*exec.Cmd // a process in each namespace, which keeps it
}

const (
	clientNet = "10.91.0."
	peerNet   = "10.91.1."
	nowhere   = "02:00:00:00:00:fe" // an Ethernet address that nobody has
)

// New makes the namespaces of some brokers. Enter must have succeeded.
func New(brokers int) (n *Network, err error) {
	if !Entered() {
		return nil, errors.New("the program has no network namespace of its own")
	}
	n = &Network{}
	defer func() {
		if err != nil {
			n.Close()
		}
	}()
	if err := setUpBridges(); err != nil {
		return n, err
	}
	for i := range brokers {
		if err := n.add(i); err != nil {
			return n, err
		}
	}
	return n, nil
}

func setUpBridges() error {
	return errors.Join(
		// Without an address of its own, a bridge takes that of a port, and Unplug would change it.
		command("ip", "link", "add", "clients", "address", "02:00:00:00:00:fd", "type", "bridge"),
		command("ip", "addr", "add", clientNet+"254/24", "dev", "clients"),
		command("ip", "link", "set", "clients", "up"),
		command("ip", "link", "add", "peers", "type", "bridge"), command("ip", "link", "set", "peers", "up"))
}

func (n *Network) add(i int) error {
	holder := exec.Command("sleep", "infinity")
	holder.SysProcAttr = holderAttributes()
	if err := holder.Start(); err != nil {
		return err
	}
	n.holders = append(n.holders, holder)
	return errors.Join(n.link(i, "clients", clientNet), n.link(i, "peers", peerNet),
		n.inside(i, "ip", "link", "set", "lo", "up"))
}

// link connects a broker's namespace to a bridge; the link has the bridge's name inside.
func (n *Network) link(i int, bridge, net string) error {
	outer := fmt.Sprintf("%s%d", bridge, i+1)
	pid := fmt.Sprint(n.holders[i].Process.Pid)
	return errors.Join(
		command("ip", "link", "add", outer, "type", "veth", "peer", "name", bridge, "netns", pid),
		command("ip", "link", "set", outer, "master", bridge, "up"),
		n.inside(i, "ip", "addr", "add", fmt.Sprint(net, i+1, "/24"), "dev", bridge),
		n.inside(i, "ip", "link", "set", bridge, "up"))
}

// Wrap makes a command run in a broker's namespace, as the same process.
func (n *Network) Wrap(i int, argv []string) []string {
	return append([]string{"nsenter", fmt.Sprintf("--net=/proc/%d/ns/net", n.holders[i].Process.Pid), "--"}, argv...)
}

func (n *Network) inside(i int, argv ...string) error { return command(n.Wrap(i, argv)...) }

// ClientHost is the address at which clients reach broker i.
func ClientHost(i int) string { return fmt.Sprint(clientNet, i+1) }

// PeerHost is the address at which other brokers reach broker i.
func PeerHost(i int) string { return fmt.Sprint(peerNet, i+1) }

// Hosts is for procs.Config.
func (n *Network) Hosts(i int) procs.Addresses {
	return procs.Addresses{GRPC: fmt.Sprint(clientNet, i+1, ":7070"), Peer: fmt.Sprint(peerNet, i+1, ":7071"),
		Gossip: fmt.Sprint(peerNet, i+1, ":7072")}
}

// Cut loses whatever one broker sends to another, in this direction alone: it goes to an Ethernet address that nobody
// has.
func (n *Network) Cut(from, to int) error {
	return n.inside(from, "ip", "neigh", "replace", fmt.Sprint(peerNet, to+1), "lladdr", nowhere, "nud", "permanent",
		"dev", "peers")
}

// Mend ends Cut.
func (n *Network) Mend(from, to int) error {
	return n.inside(from, "ip", "neigh", "del", fmt.Sprint(peerNet, to+1), "dev", "peers")
}

// Lose makes a share of the packets that one broker sends to another get lost, in this direction alone. It needs no
// netem: a filter of classic BPF drops them at random.
func (n *Network) Lose(from, to, percent int) error {
	if err := n.inside(from, "tc", "qdisc", "replace", "dev", "peers", "clsact"); err != nil {
		return err
	}
	return n.inside(from, "tc", "filter", "add", "dev", "peers", "egress", "bpf", "da",
		"bytecode", dropRandomly(peerAddress(to), percent))
}

func peerAddress(i int) [4]byte {
	return netip.MustParseAddr(fmt.Sprint(peerNet, i+1)).As4()
}

// dropRandomly is a program that drops a share of the IPv4 packets to an address, in tc's notation: opcode, jump if
// true, jump if false, operand.
func dropRandomly(to [4]byte, percent int) string {
	const (
		randomWord = 0xfffff000 + 56 // SKF_AD_OFF + SKF_AD_RANDOM
		drop, pass = 2, math.MaxUint32
	)
	return fmt.Sprintf("8,40 0 0 12,21 0 5 2048,32 0 0 30,21 0 3 %d,32 0 0 %d,37 1 0 %d,6 0 0 %d,6 0 0 %d",
		binary.BigEndian.Uint32(to[:]), uint32(randomWord), uint64(math.MaxUint32)*uint64(percent)/100, drop, uint32(pass))
}

// LoseNothing ends what Lose began, everywhere, and tells how many packets were lost.
func (n *Network) LoseNothing() (lost int, err error) {
	var errs []error
	for i := range n.holders {
		argv := n.Wrap(i, []string{"tc", "-s", "qdisc", "show", "dev", "peers", "clsact"})
		out, err := exec.Command(argv[0], argv[1:]...).Output()
		if err != nil || !strings.Contains(string(out), "clsact") {
			errs = append(errs, err)
			continue
		}
		var dropped int
		if _, after, ok := strings.Cut(string(out), "(dropped "); ok {
			_, err = fmt.Sscan(strings.TrimRight(strings.Fields(after)[0], ","), &dropped)
		}
		lost += dropped
		errs = append(errs, err, n.inside(i, "tc", "qdisc", "del", "dev", "peers", "clsact"))
	}
	return lost, errors.Join(errs...)
}

// Slow limits what a broker sends to its peers to a rate, as tc has it, with a queue of half a second.
func (n *Network) Slow(i int, rate string) error {
	return n.inside(i, "tc", "qdisc", "replace", "dev", "peers", "root", "tbf", "rate", rate, "burst", "16kb",
		"latency", "500ms")
}

// Fast ends Slow.
func (n *Network) Fast(i int) error { return n.inside(i, "tc", "qdisc", "del", "dev", "peers", "root") }

// Unplug loses all packets to and from a broker, also those of clients.
func (n *Network) Unplug(i int) error {
	return errors.Join(command("ip", "link", "set", fmt.Sprint("clients", i+1), "nomaster"),
		command("ip", "link", "set", fmt.Sprint("peers", i+1), "nomaster"))
}

// Plug ends Unplug.
func (n *Network) Plug(i int) error {
	return errors.Join(command("ip", "link", "set", fmt.Sprint("clients", i+1), "master", "clients"),
		command("ip", "link", "set", fmt.Sprint("peers", i+1), "master", "peers"))
}

// Close removes the namespaces and the bridges.
func (n *Network) Close() {
	for i, h := range n.holders {
		// The kernel removes a namespace's links only later, and the next network needs their names.
		_ = command("ip", "link", "del", fmt.Sprint("clients", i+1))
		_ = command("ip", "link", "del", fmt.Sprint("peers", i+1))
		_ = h.Process.Kill()
		_ = h.Wait()
	}
	for _, bridge := range []string{"clients", "peers"} {
		_ = command("ip", "link", "del", bridge)
	}
}
