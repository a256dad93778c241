// Package cli has what all commands share: the streams and global options, the configuration file, exit codes,
// prompts and output.
package cli
