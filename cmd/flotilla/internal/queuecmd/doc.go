// Package queuecmd has the queue commands.
package queuecmd
