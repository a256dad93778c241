// Package mirroring tests and measures mirrors through the real binary and its command line. The tests are skipped
// without -flotilla. Run them with "make test-mirror" and "make bench-mirror".
package mirroring
