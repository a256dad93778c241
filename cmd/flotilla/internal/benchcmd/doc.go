// Package benchcmd has the benchmark commands.
package benchcmd
