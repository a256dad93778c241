// Package stall tests that a broker with a memory limit withstands clients that stop reading or sending.
//
// list_test.go has every path by which a message reaches a client. TestPath stalls hundreds of clients on each path in
// turn, and TestAllAtOnce stalls clients on all of them. The tests need Linux, and a broker binary in -flotilla.
package stall
