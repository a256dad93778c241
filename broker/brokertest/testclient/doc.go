// Package testclient holds one small client for each protocol that the tests and scripts speak without a third-party
// library. Extend these clients instead of writing another one.
//
// Each client takes a connection or an HTTP client from its caller, who therefore chooses the network and TLS. The
// clients return errors and do not depend on package testing, so that the soak and the benchmarks can use them.
//
// The folder is not internal, because the scripts import it. It is no part of Flotilla's API, and can change in any
// release.
package testclient
