package main

// setup is how a cluster that Kafka's clients use differs from three plain servers.
type setup struct {
	certs *certificates // clients and replication use TLS
	links *links        // replication passes them; not together with certs
	gates []*syncGate   // one for each of the three servers, or none
	// volumes hold the data of the servers. Without them, the servers share the machine's disk.
	volumes volumes
	// operated prepares the spare server and the readiness checks.
	operated bool
}

// nodes is the number of servers that can be started.
func (s setup) nodes() int {
	if s.operated {
		return servers + 1
	}
	return servers
}

// wrap returns the command that runs server i.
func (s setup) wrap(i int, argv []string) []string {
	if i < len(s.gates) {
		return s.gates[i].wrap(argv)
	}
	return argv
}
