// Package recordcmd has the commands that write and read records: produce, consume and get.
package recordcmd
