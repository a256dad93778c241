// Package schemacmd has the commands of the schema registry.
package schemacmd
