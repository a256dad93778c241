// Package topiccmd has the topic commands, and leader election.
package topiccmd
