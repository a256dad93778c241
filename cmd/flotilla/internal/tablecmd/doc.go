// Package tablecmd has the commands for the Iceberg tables of topics.
package tablecmd
