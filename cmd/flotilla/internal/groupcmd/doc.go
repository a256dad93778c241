// Package groupcmd has the commands for consumer groups and transactions.
package groupcmd
