// Package readers tests the list of a topic's readers, the actions on them and their gauges, with every kind of reader.
package readers
