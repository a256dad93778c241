// Package tables tests that a topic's Iceberg table has exactly its committed records, through faults and operations.
package tables
