// Package mirrorcmd has the mirror commands.
package mirrorcmd
