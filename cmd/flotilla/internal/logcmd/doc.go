// Package logcmd has the commands that inspect the files of a stopped broker.
package logcmd
