// Package reconcile tests a recovery in which some Raft groups have lost the end of their logs, and others have not.
package reconcile
